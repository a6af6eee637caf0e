package orders;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;

class OrdersTest {
    @RegisterExtension
    static final Cluster kafka = new Cluster();

    @Test
    @Timeout(60)
    void ordersSurviveBrokerCrash() throws Exception {
        Set<String> orders = new TreeSet<>();
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", kafka.bootstrapServers()),
                new StringSerializer(), new StringSerializer())) {
            for (int n = 0; n < 10; n++) {
                String order = "order " + n;
                producer.send(new ProducerRecord<>("orders", order, order)).get();
                orders.add(order);
            }
        }

        kafka.injectFault("kill?node=2");

        Set<String> came = new TreeSet<>();
        try (var consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", kafka.bootstrapServers(),
                "group.id", "billing", "auto.offset.reset", "earliest"), new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (came.size() < orders.size()) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> came.add(record.value()));
            }
        }
        assertEquals(orders, came);
    }
}
