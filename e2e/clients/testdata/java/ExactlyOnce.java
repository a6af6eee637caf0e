import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.processor.StateRestoreListener;

/** Exactly-once applications that run until they are killed. */
public class ExactlyOnce {
    public static void main(String[] args) {
        switch (args[0]) {
            case "copy" -> copy(args[1], args[2], args[3], args[4], args[5]);
            case "words" -> words(args[1], args[2], args[3], args[4], args[5], args[6],
                Arrays.copyOfRange(args, 7, args.length));
            default -> throw new IllegalArgumentException(args[0]);
        }
    }

    /** Copies a topic transactionally, recreating the producer after a fatal error. */
    static void copy(String brokers, String in, String out, String group, String id) {
        while (true) {
            try (var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", brokers, "group.id", group, "auto.offset.reset", "earliest",
                     "enable.auto.commit", "false", "isolation.level", "read_committed", "max.poll.records", 50, "session.timeout.ms", 6000),
                     new StringDeserializer(), new StringDeserializer());
                 var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", brokers, "transactional.id", id, "transaction.timeout.ms", 10000),
                     new StringSerializer(), new StringSerializer())) {
                producer.initTransactions();
                consumer.subscribe(List.of(in));
                while (true) {
                    var records = consumer.poll(Duration.ofMillis(200));
                    if (records.isEmpty()) {
                        continue;
                    }
                    producer.beginTransaction();
                    var next = new HashMap<TopicPartition, OffsetAndMetadata>();
                    for (var r : records) {
                        producer.send(new ProducerRecord<>(out, r.key(), r.value()));
                        next.put(new TopicPartition(r.topic(), r.partition()), new OffsetAndMetadata(r.offset() + 1));
                    }
                    producer.sendOffsetsToTransaction(next, consumer.groupMetadata());
                    producer.commitTransaction();
                }
            } catch (KafkaException e) {
                System.err.println("begins anew: " + e);
            }
        }
    }

    /** Counts words with Kafka Streams and emits the updated count for every occurrence. */
    static void words(String brokers, String id, String in, String out, String state, String protocol,
                      String[] settings) {
        var config = new Properties();
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, id);
        config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, brokers);
        config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        config.put(StreamsConfig.STATE_DIR_CONFIG, state);
        config.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        config.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, protocol);
        if (protocol.equals("classic")) { // the streams protocol uses a group setting instead
            config.put(StreamsConfig.consumerPrefix("session.timeout.ms"), 6000);
        }
        config.put(StreamsConfig.consumerPrefix("auto.offset.reset"), "earliest");
        for (String setting : settings) {
            String[] pair = setting.split("=", 2);
            config.put(pair[0], pair[1]);
        }
        var builder = new StreamsBuilder();
        builder.<String, String>stream(in).flatMapValues(line -> Arrays.asList(line.split(" "))).groupBy((key, word) -> word).count()
            .toStream().mapValues(n -> Long.toString(n)).to(out, Produced.with(Serdes.String(), Serdes.String()));
        var app = new KafkaStreams(builder.build(), config);
        app.setGlobalStateRestoreListener(new Restored());
        app.start();
    }

    /** Prints the number of records that each task restored before running. */
    static class Restored implements StateRestoreListener {
        @Override
        public void onRestoreStart(TopicPartition of, String store, long from, long to) {}

        @Override
        public void onBatchRestored(TopicPartition of, String store, long to, long n) {}

        @Override
        public void onRestoreEnd(TopicPartition of, String store, long n) {
            System.out.println("restored " + of.partition() + " " + n);
        }
    }
}
