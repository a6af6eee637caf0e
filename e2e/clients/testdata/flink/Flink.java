import java.io.IOException;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;

/** Copies a topic exactly once despite two injected failures. */
public class Flink {
    public static void main(String[] args) throws Exception {
        String brokers = args[0], in = args[1], out = args[2], naming = args[3], failing = args[4];
        var source = KafkaSource.<String>builder().setBootstrapServers(brokers).setTopics(in).setGroupId("flink-" + naming)
            .setStartingOffsets(OffsetsInitializer.earliest()).setBounded(OffsetsInitializer.latest()).setValueOnlyDeserializer(new SimpleStringSchema()).build();
        var sink = KafkaSink.<String>builder().setBootstrapServers(brokers).setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("flink-" + naming).setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(naming))
            .setProperty("transaction.timeout.ms", "60000") // the default of one hour exceeds the broker's maximum
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder().setTopic(out).setValueSerializationSchema(new SimpleStringSchema()).build()).build();
        var env = StreamExecutionEnvironment.getExecutionEnvironment();
        env.setParallelism(2);
        env.enableCheckpointing(500);
        var records = env.fromSource(source, WatermarkStrategy.noWatermarks(), "in").map(value -> {
            Thread.sleep(5);
            return value;
        });
        records.map(new Failing(failing)).sinkTo(new DiscardingSink<>()); // added first to receive checkpoint notifications before the sink
        records.sinkTo(sink);
        env.execute();
    }

    /** Fails at a given record, then again between checkpoint completion and transaction commit. */
    static class Failing extends RichMapFunction<String, String> implements CheckpointListener {
        private final String at;
        private int complete;

        Failing(String at) { this.at = at; }

        @Override public String map(String value) throws IOException {
            if (attempt() == 0 && value.equals(at)) {
                throw new IOException("injected failure at " + value);
            }
            return value;
        }

        @Override public void notifyCheckpointComplete(long id) {
            if (attempt() == 1 && ++complete == 2) { // the first checkpoint may be empty
                throw new Error("injected failure after checkpoint " + id); // after an Exception the sink would still commit
            }
        }

        private int attempt() { return getRuntimeContext().getTaskInfo().getAttemptNumber(); }
    }
}
