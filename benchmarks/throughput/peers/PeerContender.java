import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.lucene.analysis.standard.StandardAnalyzer;
import org.apache.lucene.document.Document;
import org.apache.lucene.document.Field;
import org.apache.lucene.document.TextField;
import org.apache.lucene.index.Term;
import org.apache.lucene.monitor.Monitor;
import org.apache.lucene.monitor.MonitorConfiguration;
import org.apache.lucene.monitor.MonitorQuery;
import org.apache.lucene.monitor.MultipassTermFilteredPresearcher;
import org.apache.lucene.monitor.QueryMatch;
import org.apache.lucene.search.BooleanClause;
import org.apache.lucene.search.BooleanQuery;
import org.apache.lucene.search.TermQuery;
import software.amazon.event.ruler.GenericMachine;

/**
 * event-ruler or Lucene Monitor as a contender; benchmarks/throughput/contenders.py describes the protocol.
 * Arguments: the library's name, the workload's folder, and optionally "defaults" to leave event-ruler untuned.
 */
public class PeerContender {
    static final ObjectMapper JSON = new ObjectMapper();
    static boolean reusesNameStates;

    interface Library {
        /** Returns the numbers of the matching rules of each JSON event. */
        List<List<Integer>> match(List<byte[]> events) throws Exception;

        void replace(int number, String before, String after) throws Exception;
    }

    static class EventRuler implements Library {
        private final GenericMachine<Integer> machine =
                GenericMachine.<Integer>builder().withAdditionalNameStateReuse(reusesNameStates).build();

        EventRuler(List<String> patterns) throws Exception {
            for (int number = 0; number < patterns.size(); number++) {
                machine.addRule(number, patterns.get(number));
            }
        }

        public void replace(int number, String before, String after) throws Exception {
            machine.deleteRule(number, before);
            machine.addRule(number, after);
        }

        public List<List<Integer>> match(List<byte[]> events) throws Exception {
            List<List<Integer>> matches = new ArrayList<>();
            for (byte[] event : events) {
                matches.add(machine.rulesForJSONEvent(new String(event, StandardCharsets.UTF_8)));
            }
            return matches;
        }
    }

    static class LuceneMonitor implements Library {
        private final Monitor monitor;

        LuceneMonitor(List<String> queries) throws Exception {
            var configuration = new MonitorConfiguration().setPurgeFrequency(1, TimeUnit.DAYS);
            monitor = new Monitor(new StandardAnalyzer(), new MultipassTermFilteredPresearcher(3), configuration);
            List<MonitorQuery> registered = new ArrayList<>();
            for (String words : queries) {
                registered.add(query(registered.size(), words));
            }
            monitor.register(registered);
        }

        private static MonitorQuery query(int number, String words) {
            var all = new BooleanQuery.Builder();
            for (String word : words.split(" ")) {
                all.add(new TermQuery(new Term("text", word)), BooleanClause.Occur.FILTER);
            }
            return new MonitorQuery(Integer.toString(number), all.build());
        }

        public void replace(int number, String before, String after) throws Exception {
            monitor.register(query(number, after));
        }

        public List<List<Integer>> match(List<byte[]> events) throws Exception {
            Document[] documents = new Document[events.size()];
            for (int place = 0; place < documents.length; place++) {
                String text = JSON.readTree(events.get(place)).get("text").asText();
                documents[place] = new Document();
                documents[place].add(new TextField("text", text, Field.Store.NO));
            }
            var found = monitor.match(documents, QueryMatch.SIMPLE_MATCHER);
            List<List<Integer>> matches = new ArrayList<>();
            for (int place = 0; place < documents.length; place++) {
                matches.add(found.getMatches(place).stream().map(hit -> Integer.valueOf(hit.getQueryId())).toList());
            }
            return matches;
        }
    }

    static Library load(String name, List<String> rules) throws Exception {
        return name.equals("event-ruler") ? new EventRuler(rules) : new LuceneMonitor(rules);
    }

    public static void main(String[] arguments) throws Exception {
        reusesNameStates = !List.of(arguments).contains("defaults");
        Path folder = Path.of(arguments[1]);
        List<String> rules = new ArrayList<>(Files.readAllLines(folder.resolve("rules")));
        List<byte[]> events = Files.readAllLines(folder.resolve("events")).stream()
                .map(line -> line.getBytes(StandardCharsets.UTF_8))
                .toList();
        var clock = ManagementFactory.getThreadMXBean();
        long firstLoad = -clock.getCurrentThreadCpuTime();
        Library library = load(arguments[0], rules);
        firstLoad += clock.getCurrentThreadCpuTime();
        var commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line = commands.readLine(); line != null; line = commands.readLine()) {
            if (line.equals("answers")) {
                System.out.println(JSON.writeValueAsString(Map.of("matches", library.match(events))));
                continue;
            }
            if (line.equals("first-load")) {
                System.out.println(firstLoad);
                continue;
            }
            if (line.equals("load")) {
                library = null; // the heap need not hold two
                long started = clock.getCurrentThreadCpuTime();
                library = load(arguments[0], rules);
                System.out.println(clock.getCurrentThreadCpuTime() - started);
                continue;
            }
            if (line.equals("update")) {
                List<String> updates = Files.readAllLines(folder.resolve("updates"));
                long started = clock.getCurrentThreadCpuTime();
                for (int number = 0; number < updates.size(); number++) {
                    library.replace(number, rules.set(number, updates.get(number)), updates.get(number));
                    library.match(List.of(events.get(number % events.size())));
                }
                System.out.println((clock.getCurrentThreadCpuTime() - started) / updates.size());
                continue;
            }
            String[] words = line.split(" ");
            int size = Integer.parseInt(words[1]), count = Integer.parseInt(words[2]);
            long started = clock.getCurrentThreadCpuTime();
            for (int start = 0; start < count; start += size) {
                library.match(events.subList(start, Math.min(start + size, count)));
            }
            System.out.println(clock.getCurrentThreadCpuTime() - started);
        }
        System.exit(0); // the monitor's purge thread is not a daemon
    }
}
