import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.DefaultAfterRollbackProcessor;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.kafka.transaction.KafkaTransactionManager;
import org.springframework.util.backoff.FixedBackOff;

/** Produces numbers and copies them to a second topic, aborting some transactions. */
public class Spring {
    public static void main(String[] args) {
        String brokers = args[0], in = args[1], out = args[2];
        int records = Integer.parseInt(args[3]);
        var producers = new DefaultKafkaProducerFactory<>(Map.<String, Object>of("bootstrap.servers", brokers, "transaction.timeout.ms", 10000),
            new StringSerializer(), new StringSerializer());
        producers.setTransactionIdPrefix("spring-");
        var template = new KafkaTemplate<>(producers);
        copy(brokers, in, out, producers, template);
        for (int i = 0; i < records; i += 100) {
            write(template, in, i, i + 100);
        }
    }

    /** Sends the numbers in an aborted transaction, then in a committed transaction. */
    static void write(KafkaTemplate<String, String> template, String topic, int from, int to) {
        for (boolean fails : new boolean[] {true, false}) {
            try {
                template.executeInTransaction(t -> {
                    for (int i = from; i < to; i++) {
                        t.send(topic, Integer.toString(i), Integer.toString(i));
                    }
                    if (fails) {
                        throw new IllegalStateException("injected failure");
                    }
                    return null;
                });
            } catch (IllegalStateException e) {
                System.err.println(from + " to " + to + ": " + e.getMessage());
            }
        }
    }

    /** Forwards records with a listener. Every 50th record fails on its first delivery. */
    static void copy(String brokers, String in, String out, DefaultKafkaProducerFactory<String, String> producers, KafkaTemplate<String, String> template) {
        var consumers = new DefaultKafkaConsumerFactory<>(Map.<String, Object>of("bootstrap.servers", brokers, "auto.offset.reset", "earliest",
            "isolation.level", "read_committed", "session.timeout.ms", 6000), new StringDeserializer(), new StringDeserializer());
        Set<String> failed = ConcurrentHashMap.newKeySet();
        var properties = new ContainerProperties(in);
        properties.setGroupId("spring");
        properties.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        properties.setMessageListener((MessageListener<String, String>) r -> {
            template.send(out, r.key(), r.value());
            if (r.value().endsWith("50") && failed.add(r.value())) {
                throw new IllegalStateException("injected failure at " + r.value());
            }
        });
        var container = new ConcurrentMessageListenerContainer<>(consumers, properties);
        container.setConcurrency(2);
        container.setAfterRollbackProcessor(new DefaultAfterRollbackProcessor<>(new FixedBackOff(100, FixedBackOff.UNLIMITED_ATTEMPTS)));
        container.start();
    }
}
