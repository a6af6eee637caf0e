import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.StringReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs Java clients with default settings. continuity_clients_test.go defines the commands and the output.
 * CLIENT_PROPERTIES can name a file with connection settings.
 */
public class Continuity {
    /** A producer has its own thread, because KafkaProducer.send blocks while it waits for metadata. */
    private record Producer(String name, KafkaProducer<String, String> client, Executor thread) {
        void send(String topic, int partition, String id) {
            thread.execute(() -> {
                try {
                    client.send(new ProducerRecord<>(topic, partition, null, id), (m, e) -> report(name, id, e));
                } catch (KafkaException e) {
                    report(name, id, e);
                }
            });
        }
    }

    public static void main(String[] args) throws Exception {
        var connection = new Properties();
        connection.put("bootstrap.servers", args[0]);
        String file = System.getenv("CLIENT_PROPERTIES");
        if (file != null) {
            connection.load(new StringReader(Files.readString(Path.of(file))));
        }

        var producers = new HashMap<String, Producer>();

        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            String[] words = line.split(" ");
            String name = words[1];
            switch (words[0]) {
                case "producer" -> producers.put(name, newProducer(connection, name));
                case "send" -> producers.get(name).send(words[2], Integer.parseInt(words[3]), words[4]);
                case "consumer" -> new Thread(() -> consume(connection, name, words[2])).start();
                default -> throw new IllegalArgumentException(line);
            }
        });
        Runtime.getRuntime().halt(0);
    }

    private static void report(String name, String id, Exception error) {
        System.out.println(name + " " + id + (error == null ? "" : " " + error));
    }

    private static Producer newProducer(Properties connection, String name) {
        var client = new KafkaProducer<>(connection, new StringSerializer(), new StringSerializer());
        return new Producer(name, client, Executors.newSingleThreadExecutor());
    }

    private static void consume(Properties connection, String name, String topic) {
        var config = (Properties) connection.clone();
        config.put("group.id", name);
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));

        while (true) {
            try {
                consumer.poll(Duration.ofSeconds(1)).forEach(r -> report(name, r.value(), null));
            } catch (KafkaException e) {
                report(name, "-", e);
            }
        }
    }
}
