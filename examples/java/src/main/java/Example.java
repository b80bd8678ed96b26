import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import tools.jackson.databind.ObjectMapper;

/** Subscribes, publishes and listens with Apache Kafka's Java client. See docs/languages.md. */
public class Example {
    private static final String USAGE = "usage: subscribe ID FILTER | unsubscribe ID | publish EVENT | listen GROUP";
    private static final String SUBSCRIPTIONS = "tocsin.subscriptions";
    private static final String EVENTS = "tocsin.events";
    private static final String NOTIFICATIONS = "tocsin.notifications";

    static void main(String[] args) throws Exception {
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "warn");
        if (args.length == 3 && args[0].equals("subscribe")) {
            send(SUBSCRIPTIONS, args[1], new ObjectMapper().writeValueAsString(Map.of("filter", args[2])));
        } else if (args.length == 2 && args[0].equals("unsubscribe")) {
            send(SUBSCRIPTIONS, args[1], null);
        } else if (args.length == 2 && args[0].equals("publish")) {
            send(EVENTS, null, args[1]);
        } else if (args.length == 2 && args[0].equals("listen")) {
            listen(args[1]);
        } else {
            System.err.println(USAGE);
            System.exit(2);
        }
    }

    /** Waits for the acknowledgement. From then on, a subscription applies to every new event. */
    private static void send(String topic, String key, String value) throws Exception {
        // The defaults are right: all replicas acknowledge, and the key selects the partition.
        try (var producer = new KafkaProducer<>(connection(), new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>(topic, key, value)).get();
        }
    }

    /** Prints notifications until the process is stopped. A group continues where it left off. */
    private static void listen(String group) {
        Properties properties = connection();
        properties.put("group.id", group);
        properties.put("auto.offset.reset", "earliest");
        properties.put("allow.auto.create.topics", "false");
        // The default also returns the notifications of aborted transactions, which the job writes again.
        properties.put("isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(NOTIFICATIONS));
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    IO.println(record.value());
                }
            }
        }
    }

    private static Properties connection() {
        var properties = new Properties();
        String servers = System.getenv().getOrDefault("TOCSIN_KAFKA__BOOTSTRAP_SERVERS", "localhost:9092");
        properties.put("bootstrap.servers", servers);
        return properties;
    }
}
