import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.ExactlyOnceSupport;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/** Kafka Connect source that emits consecutive numbers and resumes after the last committed number. */
public class Counter extends SourceConnector {
    private Map<String, String> config;

    @Override public void start(Map<String, String> config) { this.config = config; }
    @Override public void stop() {}
    @Override public String version() { return "1"; }
    @Override public ConfigDef config() { return new ConfigDef(); }
    @Override public Class<? extends Task> taskClass() { return Counting.class; }
    @Override public List<Map<String, String>> taskConfigs(int most) { return List.of(config); }
    @Override public ExactlyOnceSupport exactlyOnceSupport(Map<String, String> config) { return ExactlyOnceSupport.SUPPORTED; }

    /** The connector's only task. Each poll result is one transaction. */
    public static class Counting extends SourceTask {
        private static final Map<String, String> SOURCE = Map.of("source", "counter");
        private String topic;
        private long next;
        private long end;

        @Override public String version() { return "1"; }
        @Override public void stop() {}

        @Override public void start(Map<String, String> config) {
            topic = config.get("topic");
            end = Long.parseLong(config.get("end"));
            var before = context.offsetStorageReader().offset(SOURCE);
            next = before == null ? 0 : (Long) before.get("next");
        }

        @Override public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(20);
            var all = new ArrayList<SourceRecord>();
            for (int i = 0; i < 10 && next < end; i++) {
                var number = Long.toString(next++);
                all.add(new SourceRecord(SOURCE, Map.of("next", next), topic, Schema.STRING_SCHEMA, number, Schema.STRING_SCHEMA, number));
            }
            return all.isEmpty() ? null : all;
        }
    }
}
