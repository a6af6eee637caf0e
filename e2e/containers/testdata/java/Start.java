import java.io.IOException;
import java.util.function.Function;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts an image, prints its address and stops it when standard input closes. Arguments: IMAGE MODE */
public class Start {
    @SuppressWarnings("deprecation")
    public static void main(String[] args) throws IOException {
        var apache = DockerImageName.parse(args[0]).asCompatibleSubstituteFor("apache/kafka");
        var confluent = DockerImageName.parse(args[0]).asCompatibleSubstituteFor("confluentinc/cp-kafka");
        switch (args[1]) {
            case "apache" -> run(new KafkaContainer(apache), c -> c.getBootstrapServers());
            case "confluent" -> run(new ConfluentKafkaContainer(confluent), c -> c.getBootstrapServers());
            case "deprecated" -> run(new org.testcontainers.containers.KafkaContainer(confluent),
                c -> c.getBootstrapServers().replace("PLAINTEXT://", ""));
            default -> throw new IllegalArgumentException("unknown mode " + args[1]);
        }
    }

    static <C extends GenericContainer<C>> void run(C container, Function<C, String> address) throws IOException {
        try (container) {
            container.withLogConsumer(frame -> System.err.print(frame.getUtf8String())).start();
            System.out.println(address.apply(container));
            System.in.readAllBytes();
        }
    }
}
