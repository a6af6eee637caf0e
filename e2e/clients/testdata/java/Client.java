import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Driver for contract_test.go that uses the Java client's own API and its defaults. */
public class Client {
    public static void main(String[] args) throws Exception {
        switch (args[0]) {
            case "topics" -> topics(args[1]);
            case "create" -> create(args[1], args[2]);
            case "produce" -> produce(args[1], args[2], args[3]);
            case "consume" -> consume(args[1], args[2], args[3]);
            default -> throw new IllegalArgumentException(args[0]);
        }
    }

    /** Returns the common bootstrap and authentication settings (see login_test.go). */
    static Map<String, Object> config(String brokers) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", brokers));
        var env = System.getenv();
        String mechanism = env.getOrDefault("SASL_MECHANISM", "");
        if (mechanism.isEmpty()) {
            return config;
        }
        String by = "username=\"" + env.get("SASL_USER") + "\" password=\"" + env.get("SASL_PASSWORD") + "\"";
        config.putAll(Map.of("security.protocol", "SASL_SSL", "sasl.mechanism", mechanism, "ssl.truststore.type", "PEM", "ssl.truststore.location", env.get("SSL_CA")));
        config.put("sasl.jaas.config", switch (mechanism) {
            case "PLAIN" -> "org.apache.kafka.common.security.plain.PlainLoginModule required " + by + ";";
            case "OAUTHBEARER" -> "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
                + "clientId=\"" + env.get("SASL_USER") + "\" clientSecret=\"" + env.get("SASL_PASSWORD") + "\";";
            default -> "org.apache.kafka.common.security.scram.ScramLoginModule required " + by + " tokenauth=\"" + env.get("SASL_BY_TOKEN") + "\";";
        });
        if (mechanism.equals("OAUTHBEARER")) {
            System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", env.get("SASL_TOKEN_URL"));
            config.put("sasl.oauthbearer.token.endpoint.url", env.get("SASL_TOKEN_URL"));
            config.put("sasl.login.callback.handler.class", "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler");
        }
        return config;
    }

    static void topics(String brokers) throws Exception {
        try (Admin admin = Admin.create(config(brokers))) {
            admin.listTopics().names().get().forEach(System.out::println);
        }
    }

    static void create(String brokers, String topic) throws Exception {
        try (Admin admin = Admin.create(config(brokers))) {
            admin.createTopics(List.of(new NewTopic(topic, 3, (short) 3))).all().get();
        }
    }

    static void produce(String brokers, String topic, String codec) throws Exception {
        Map<String, Object> config = config(brokers);
        config.putAll(Map.of("acks", "all", "compression.type", codec));
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line; (line = lines.readLine()) != null; ) {
                String[] record = line.split("\t", 2);
                sent.add(producer.send(new ProducerRecord<>(topic, record[0], record[1])));
            }
        }
        for (var s : sent) {
            s.get();
        }
    }

    static void consume(String brokers, String topic, String group) throws Exception {
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        Map<String, Object> config = config(brokers);
        config.putAll(Map.of("group.id", group, "auto.offset.reset", "earliest", "enable.auto.commit", "false",
            "group.protocol", System.getenv().getOrDefault("GROUP_PROTOCOL", "classic")));
        if (System.getenv("GROUP_INSTANCE_ID") != null) {
            config.put("group.instance.id", System.getenv("GROUP_INSTANCE_ID"));
        }
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        var done = new CountDownLatch(1);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            consumer.wakeup();
            try {
                done.await();
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }));
        try {
            subscribe(consumer, topic, new ConsumerRebalanceListener() {
                public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                }

                public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                    consumer.commitSync();
                }
            });
            while (true) {
                for (var r : consumer.poll(Duration.ofSeconds(1))) {
                    out.println(r.partition() + "\t" + r.offset() + "\t" + r.key() + "\t" + r.value());
                }
            }
        } catch (WakeupException e) {
            consumer.close(); // triggers partition revocation
        } finally {
            done.countDown();
        }
    }

    /** Subscribes to a topic, or to a regular expression if topic starts with ^. */
    static void subscribe(KafkaConsumer<?, ?> consumer, String topic, ConsumerRebalanceListener listener) {
        if (!topic.startsWith("^")) {
            consumer.subscribe(List.of(topic), listener);
        } else if ("consumer".equals(System.getenv("GROUP_PROTOCOL"))) {
            consumer.subscribe(new SubscriptionPattern(topic), listener); // matched by the coordinator
        } else {
            consumer.subscribe(Pattern.compile(topic), listener); // matched by the client
        }
    }
}
