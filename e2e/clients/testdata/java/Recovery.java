import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Runs Java clients with default settings. recovery_clients_test.go defines the arguments and the output. */
public record Recovery(String servers, String name, String action, int[] partitions, String rack) implements Runnable {
    private static final long INTERVAL_MS = 1000;

    public static void main(String[] args) throws Exception {
        for (int i = 1; i < args.length; i++) {
            String[] spec = args[i].split(":", -1);
            int[] partitions = Arrays.stream(spec[2].split(" ")).mapToInt(Integer::parseInt).toArray();
            new Thread(new Recovery(args[0], spec[0], spec[1], partitions, spec[3])).start();
        }
        System.in.read();
        Runtime.getRuntime().halt(0);
    }

    @Override
    public void run() {
        try {
            switch (action) {
                case "produce" -> produce();
                case "transact" -> transact();
                default -> consume();
            }
        } catch (InterruptedException | RuntimeException e) {
            report(e);
        }
    }

    private void report(Object result) {
        System.out.println(name + " " + result);
    }

    private static KafkaProducer<String, String> newProducer(Map<String, Object> config) {
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    private void produce() throws InterruptedException {
        var producer = newProducer(Map.of("bootstrap.servers", servers));
        while (true) {
            for (int p : partitions) {
                producer.send(new ProducerRecord<>("out", p, null, "x"), (m, e) -> report(e == null ? p : e));
            }
            Thread.sleep(INTERVAL_MS);
        }
    }

    private void transact() throws InterruptedException {
        while (true) {
            var producer = newProducer(Map.of("bootstrap.servers", servers, "transactional.id", name));
            try {
                producer.initTransactions();
                while (true) {
                    producer.beginTransaction();
                    for (int p : partitions) {
                        producer.send(new ProducerRecord<>("out", p, null, "x"));
                    }
                    producer.commitTransaction();
                    Arrays.stream(partitions).forEach(this::report);
                    Thread.sleep(INTERVAL_MS);
                }
            } catch (KafkaException e) {
                report(e);
                producer.close(Duration.ZERO);
                Thread.sleep(INTERVAL_MS);
            }
        }
    }

    private void consume() {
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "group.id", name, "client.rack", rack);
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("in"));
        while (true) {
            consumer.poll(Duration.ofSeconds(1)).partitions().forEach(p -> report(p.partition()));
        }
    }
}
