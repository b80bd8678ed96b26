import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.lucene.analysis.Analyzer;
import org.apache.lucene.analysis.AnalyzerWrapper;
import org.apache.lucene.analysis.core.KeywordAnalyzer;
import org.apache.lucene.analysis.standard.StandardAnalyzer;
import org.apache.lucene.document.Document;
import org.apache.lucene.document.Field;
import org.apache.lucene.document.TextField;
import org.apache.lucene.monitor.Monitor;
import org.apache.lucene.monitor.MonitorQuery;
import org.apache.lucene.monitor.Presearcher;
import org.apache.lucene.monitor.QueryMatch;
import org.apache.lucene.queryparser.classic.ParseException;
import org.apache.lucene.queryparser.classic.QueryParser;
import org.apache.lucene.queryparser.simple.SimpleQueryParser;
import org.apache.lucene.search.BooleanClause;
import org.apache.lucene.search.BooleanClause.Occur;
import org.apache.lucene.search.BooleanQuery;
import org.apache.lucene.search.BoostQuery;
import org.apache.lucene.search.MatchAllDocsQuery;
import org.apache.lucene.search.MatchNoDocsQuery;
import org.apache.lucene.search.Query;

/**
 * Matches events with Lucene's query parsers and its Monitor. The input is a JSON object of "queries" and "events". The
 * output is a JSON object: the numbers of the "rejected" queries, and for each event those that it "matches".
 */
public class Judge {
    /** The field k is a keyword field, and all others are text fields, with Elasticsearch's gap between values. */
    private static final Analyzer ANALYZER = new AnalyzerWrapper(Analyzer.PER_FIELD_REUSE_STRATEGY) {
        private final Analyzer keyword = new KeywordAnalyzer();
        private final Analyzer text = new StandardAnalyzer();

        @Override
        protected Analyzer getWrappedAnalyzer(String field) {
            return field.equals("k") ? keyword : text;
        }

        @Override
        public int getPositionIncrementGap(String field) {
            return 100;
        }
    };

    /** The classic parser with two of Elasticsearch's additions: _exists_, and groups of only prohibited clauses. */
    private static class Parser extends QueryParser {
        Parser(String field) {
            super(field, ANALYZER);
            setAllowLeadingWildcard(true);
        }

        @Override
        protected Query getFieldQuery(String field, String text, boolean quoted) throws ParseException {
            return field.equals("_exists_") ? getWildcardQuery(text, "*") : super.getFieldQuery(field, text, quoted);
        }

        @Override
        protected Query getBooleanQuery(List<BooleanClause> clauses) throws ParseException {
            if (!clauses.isEmpty() && clauses.stream().allMatch(BooleanClause::isProhibited)) {
                clauses.add(new BooleanClause(new MatchAllDocsQuery(), Occur.FILTER));
            }
            return super.getBooleanQuery(clauses);
        }
    }

    public static void main(String[] arguments) throws Exception {
        ObjectMapper json = new ObjectMapper();
        JsonNode input = json.readTree(System.in);
        List<Integer> rejected = new ArrayList<>();
        List<MonitorQuery> queries = new ArrayList<>();
        for (int number = 0; number < input.get("queries").size(); number++) {
            try {
                queries.add(new MonitorQuery("" + number, parse(input.get("queries").get(number))));
            } catch (ParseException | IllegalArgumentException invalid) {
                rejected.add(number);
            }
        }
        List<List<Integer>> matches = new ArrayList<>();
        try (Monitor monitor = new Monitor(ANALYZER, Presearcher.NO_FILTERING)) { // the default fails on empty groups
            monitor.register(queries);
            for (JsonNode event : input.get("events")) {
                var found = monitor.match(toDocument(event), QueryMatch.SIMPLE_MATCHER);
                if (!found.getErrors().isEmpty()) {
                    throw new IllegalStateException(found.getErrors().toString());
                }
                matches.add(found.getMatches().stream().map(match -> Integer.valueOf(match.getQueryId())).toList());
            }
        }
        System.out.println(json.writeValueAsString(Map.of("rejected", rejected, "matches", matches)));
    }

    private static Query parse(JsonNode query) throws ParseException {
        JsonNode options = query.elements().next();
        boolean required = options.get("default_operator").asText().equals("and");
        Query parsed;
        if (query.has("query_string")) {
            Parser parser = new Parser(options.get("default_field").asText());
            parser.setDefaultOperator(required ? QueryParser.Operator.AND : QueryParser.Operator.OR);
            parsed = parser.parse(options.get("query").asText());
        } else {
            Map<String, Float> fields = new HashMap<>();
            options.get("fields").forEach(field -> fields.put(field.asText(), 1f));
            SimpleQueryParser parser = new SimpleQueryParser(ANALYZER, fields, options.get("flags").asInt());
            parser.setDefaultOperator(required ? Occur.MUST : Occur.SHOULD);
            parsed = parser.parse(options.get("query").asText());
        }
        while (parsed instanceof BoostQuery boosted) {
            parsed = boosted.getQuery();
        }
        if (parsed instanceof BooleanQuery clauses && options.has("minimum_should_match")) {
            BooleanQuery.Builder builder = new BooleanQuery.Builder();
            clauses.forEach(builder::add);
            return builder.setMinimumNumberShouldMatch(options.get("minimum_should_match").asInt()).build();
        }
        return parsed == null ? new MatchNoDocsQuery() : parsed;
    }

    private static Document toDocument(JsonNode event) {
        Document document = new Document();
        event.fieldNames().forEachRemaining(name -> {
            event.get(name).forEach(value -> document.add(new TextField(name, value.asText(), Field.Store.NO)));
        });
        return document;
    }
}
