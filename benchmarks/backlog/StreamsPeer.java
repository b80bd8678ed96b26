import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeFormatterBuilder;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Callable;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.processor.api.ContextualProcessor;
import org.apache.kafka.streams.processor.api.Record;
import software.amazon.event.ruler.GenericMachine;

/**
 * event-ruler in Kafka Streams, exactly once. For events without a key, it writes the same records as the job,
 * except that it spells the bodies of Avro and Protobuf events differently.
 *
 * <p>Its rules never change. The arguments are a file with an id, a score and a pattern on each line, the two topics,
 * and further properties as name=value.
 */
public class StreamsPeer extends ContextualProcessor<byte[], byte[], byte[], byte[]> {
    record Rule(String id, int score) {}

    static final Comparator<Rule> RANK = Comparator.comparingInt(Rule::score).reversed().thenComparing(Rule::id);
    static final GenericMachine<Rule> RULES = GenericMachine.<Rule>builder().withAdditionalNameStateReuse(true).build();
    static final DateTimeFormatter TIME = new DateTimeFormatterBuilder().appendInstant(3).toFormatter();
    static final boolean HAS_BODIES = Boolean.getBoolean("job.include_event");

    private final EventText text = unchecked(EventText::create);

    @Override
    public void process(Record<byte[], byte[]> event) {
        String json = unchecked(() -> text.of(event.value()));
        var matches = new ArrayList<>(unchecked(() -> RULES.rulesForJSONEvent(json)));
        matches.sort(RANK);
        if (matches.isEmpty()) {
            return;
        }
        var place = context().recordMetadata().orElseThrow();
        String ending = ",\"event\":{\"topic\":\"" + place.topic() + "\",\"partition\":" + place.partition()
                + ",\"offset\":" + place.offset() + ",\"key\":null,\"time\":\""
                + TIME.format(Instant.ofEpochMilli(event.timestamp())) + "\"},\"labels\":{}"
                + (HAS_BODIES ? ",\"event_body\":" + json + "}" : "}");
        int rank = 0;
        for (Rule rule : matches) {
            rank++;
            String value = "{\"subscription\":\"" + rule.id + "\",\"score\":" + rule.score + ".0,\"rank\":" + rank + ending;
            context().forward(new Record<>(rule.id.getBytes(UTF_8), value.getBytes(UTF_8), event.timestamp()));
        }
    }

    static <Result> Result unchecked(Callable<Result> step) {
        try {
            return step.call();
        } catch (Exception error) {
            throw new IllegalArgumentException(error);
        }
    }

    static Properties properties(List<String> pairs) {
        var properties = new Properties();
        properties.put("processing.guarantee", "exactly_once_v2"); // commits every 100 ms
        properties.put("num.stream.threads", Runtime.getRuntime().availableProcessors());
        properties.put("default.key.serde", Serdes.ByteArraySerde.class);
        properties.put("default.value.serde", Serdes.ByteArraySerde.class);
        properties.put("session.timeout.ms", 600000); // outlasts its suspension during the job's turn
        // The job's producers are tuned too.
        properties.put("producer.compression.type", "lz4");
        properties.put("producer.batch.size", 262144);
        properties.put("producer.retry.backoff.ms", 3);
        properties.put("receive.buffer.bytes", -1);
        properties.put("send.buffer.bytes", -1);
        for (String pair : pairs) {
            String[] nameAndValue = pair.split("=", 2);
            properties.put(nameAndValue[0], nameAndValue[1]);
        }
        return properties;
    }

    static void reportReady(KafkaStreams.State state, KafkaStreams.State previous) {
        try {
            if (state == KafkaStreams.State.RUNNING) {
                Files.writeString(Path.of(System.getenv("TOCSIN_READY_FILE")), "");
            }
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    public static void main(String[] arguments) throws Exception {
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            String[] rule = line.split("\t");
            RULES.addRule(new Rule(rule[0], Integer.parseInt(rule[1])), rule[2]);
        }
        var topology = new Topology()
                .addSource("events", arguments[1])
                .addProcessor("match", StreamsPeer::new, "events")
                .addSink("notifications", arguments[2], "match");
        var streams = new KafkaStreams(topology, properties(List.of(arguments).subList(3, arguments.length)));
        streams.setStateListener(StreamsPeer::reportReady);
        streams.start();
    }
}
