import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Writes "ACCOUNT CHANGES BALANCE" for each Debezium change event. The arguments are the properties file, the input
 * topic and the output topic.
 */
public class Totals {
    private static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] args) throws IOException {
        var text = Serdes.String();
        var builder = new StreamsBuilder();
        builder.stream(args[1], Consumed.with(text, text))
            .map((key, event) -> balanceChange(event))
            .groupByKey(Grouped.with("accounts", text, Serdes.Long()))
            .aggregate(() -> "0 0 0", Totals::add, Materialized.with(text, text))
            .toStream()
            .to(args[2], Produced.with(text, text));
        var streams = new KafkaStreams(builder.build(), Utils.loadProps(args[0]));
        streams.setUncaughtExceptionHandler(e -> {
            System.err.println("THREAD FAILED: " + e + ": " + e.getCause());
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    private static KeyValue<String, Long> balanceChange(String event) {
        try {
            JsonNode change = JSON.readTree(event), before = change.path("before"), after = change.path("after");
            String account = (after.isObject() ? after : before).path("account").asText();
            return KeyValue.pair(account, after.path("amount").asLong() - before.path("amount").asLong());
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private static String add(String account, long amount, String total) {
        String[] fields = total.split(" ");
        return account + " " + (Long.parseLong(fields[1]) + 1) + " " + (Long.parseLong(fields[2]) + amount);
    }
}
