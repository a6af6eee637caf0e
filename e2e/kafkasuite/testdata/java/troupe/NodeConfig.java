package troupe;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.security.auth.login.Configuration;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.replica.RackAwareReplicaSelector;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler;
import org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import scala.jdk.javaapi.CollectionConverters;

/** Translates a test's broker and controller settings to a Troupe configuration. Most settings pass through. */
final class NodeConfig {
    static final String ADMIN_LISTENER = "ADAPTER";
    static final String ADMIN_USER = "troupe-adapter";

    private static final String AUTHORIZER = "authorizer.class.name";
    private static final String PRINCIPAL_BUILDER = "principal.builder.class";
    private static final Pattern DROPPED = Pattern.compile(String.join("|",
        // Kafka's cluster topology, storage layout and unreleased APIs.
        "process\\.roles", "controller\\.(quorum|listener)\\..*", "listener\\.name\\.controller\\..*",
        ".*inter\\.broker\\..*", "sasl\\.mechanism\\.controller\\.protocol", "(metadata\\.)?log\\.dirs?",
        "unstable\\..*", "server\\.max\\.startup\\.time\\.ms",
        // Java security providers.
        ".*ssl\\.(key|trust)manager\\.algorithm", ".*ssl\\.protocol",
        // Built into Troupe.
        "group\\.streams\\.topology\\.description\\.plugin\\.class", "group\\.share\\.persister\\.class\\.name",
        "remote\\.log\\.(storage|metadata)\\.manager\\..*", "(rsm|rlmm)\\..*"));
    /** These tests request two replicas and stop a node. Other tests assert the requested replication factor. */
    private static final List<String> NEED_THIRD_REPLICA = List.of(
        "LeaderElectionCommandTest.testElectionResultOutput",
        "ResetConsumerGroupOffsetTest.testResetOffsetsWithPartitionNoneLeader");

    /** The user of each listener that needs a LoginProxy. */
    final Map<String, String> proxyUsers = new TreeMap<>();
    private final Map<String, String> settings = new TreeMap<>();
    private final TroupeNode node;

    NodeConfig(TroupeNode node, KafkaConfig controller, KafkaConfig broker) throws Exception {
        this.node = node;
        // Kafka's defaults, where those of Troupe differ.
        settings.putAll(Map.of("default.replication.factor", "1", "group.streams.task.offset.interval.ms", "60000"));
        settings.put("replication.factor.raise.enable",
            Boolean.toString(NEED_THIRD_REPLICA.stream().anyMatch(Worker.currentTest::endsWith)));
        controller.originals().forEach(this::copy);
        broker.originals().forEach(this::copy);
        configureTiering();
        replaceKerberos();
        configureAuthorizer();
        configureListeners(broker);
        checkRequirements();

        // The log directory itself is already formatted for Kafka.
        settings.put("data.dir", Path.of(broker.logDirs().get(0), "troupe").toString());
        for (var name : List.of("control", "bulk", "http")) {
            settings.put(name + ".listen", node.address(name));
        }
        settings.putAll(Map.of("memory", "1GiB", "log.format", "text",
            "disk.ballast.bytes", "0", "disk.free.min.bytes", "0", "disk.free.min.percent", "0"));
    }

    /** Names the port on which the node serves a listener whose advertised port belongs to a LoginProxy. */
    static String upstream(String listener) { return listener + "/upstream"; }

    void write(Path file) throws IOException {
        var properties = new Properties();
        properties.putAll(settings);
        try (var out = Files.newBufferedWriter(file)) {
            properties.store(out, null);
        }
    }

    private void copy(String name, Object value) {
        if (value != null && !DROPPED.matcher(name).matches()) {
            settings.put(name, format(value));
        }
    }

    private static String format(Object value) {
        if (value instanceof Password password) {
            return password.value();
        }
        if (value instanceof Collection<?> list) {
            return list.stream().map(NodeConfig::format).collect(Collectors.joining(","));
        }
        return value instanceof Class<?> type ? type.getName() : value.toString();
    }

    private void configureTiering() throws IOException {
        if ("true".equals(settings.get("remote.log.storage.system.enable"))) {
            var bucket = Path.of(System.getProperty("java.io.tmpdir"), "bucket");
            settings.put("object.store.url", "file://" + Files.createDirectories(bucket));
            settings.remove("log.cleaner.enable"); // Tiered topics are never compacted.
        }
    }

    /** Enables PLAIN in place of GSSAPI, which is Kafka's default mechanism. */
    private void replaceKerberos() {
        if (!PlainKrb5LoginModule.PRINCIPALS.isEmpty()) {
            settings.putIfAbsent("sasl.enabled.mechanisms", "GSSAPI");
        }
        settings.replaceAll((name, value) ->
            name.endsWith("sasl.enabled.mechanisms") ? value.replace("GSSAPI", "PLAIN") : value);
    }

    private void configureAuthorizer() {
        String authorizer = settings.getOrDefault(AUTHORIZER, "");
        if (authorizer.startsWith("kafka.server.AlterCredentialsTest$")) {
            // This authorizer lets only the anonymous user alter credentials.
            settings.put(AUTHORIZER, StandardAuthorizer.class.getName());
            settings.put("super.users", KafkaPrincipal.ANONYMOUS.toString());
        }
        if (!authorizer.isEmpty()) {
            settings.merge("super.users", "User:" + ADMIN_USER, (users, admin) -> users + ";" + admin);
        }
    }

    private void configureListeners(KafkaConfig broker) throws Exception {
        List.of("listeners", "advertised.listeners", "listener.security.protocol.map").forEach(settings::remove);
        boolean usesTls = false;
        for (var endpoint : CollectionConverters.asJava(broker.listeners())) {
            String name = endpoint.listener();
            var protocol = endpoint.securityProtocol();
            if (broker.controllerListenerNames().contains(name)) {
                continue;
            }
            if (endpoint.port() != 0) {
                node.ports.put(name, endpoint.port());
            }
            usesTls |= protocol.name.endsWith("SSL");
            var principal = fixedPrincipal(name, protocol);
            if (principal.equals(KafkaPrincipal.ANONYMOUS)) {
                addListener(name, name, protocol);
                if (protocol.name.startsWith("SASL")) {
                    configureUsers(name);
                }
            } else {
                proxyUsers.put(name, principal.getName());
                addSingleUserListener(name, upstream(name), principal.getName());
            }
        }
        addSingleUserListener(ADMIN_LISTENER, ADMIN_LISTENER, ADMIN_USER);
        settings.keySet().removeIf(name -> name.endsWith(PRINCIPAL_BUILDER));
        if (!usesTls) {
            settings.keySet().removeIf(name -> name.startsWith("ssl."));
        }
    }

    private void addListener(String name, String bindPort, SecurityProtocol protocol) {
        append("listeners", name + "://" + node.address(bindPort));
        append("advertised.listeners", name + "://localhost:" + node.port(name));
        append("listener.security.protocol.map", name + ":" + protocol);
    }

    private void addSingleUserListener(String name, String bindPort, String user) throws IOException {
        addListener(name, bindPort, SecurityProtocol.SASL_PLAINTEXT);
        settings.put(prefix(name) + "sasl.enabled.mechanisms", "PLAIN");
        setPlainUsers(name, List.of(user + ":" + Wire.PASSWORD));
    }

    /** Returns the principal that the test's principal builder assigns to a listener, or ANONYMOUS without one. */
    private KafkaPrincipal fixedPrincipal(String listener, SecurityProtocol protocol) throws Exception {
        String builder = settings.getOrDefault(prefix(listener) + PRINCIPAL_BUILDER, settings.get(PRINCIPAL_BUILDER));
        if (builder == null) {
            return KafkaPrincipal.ANONYMOUS;
        }
        if (protocol == SecurityProtocol.PLAINTEXT) {
            var principal = Utils.newInstance(builder, KafkaPrincipalBuilder.class)
                .build(new PlaintextAuthenticationContext(InetAddress.getByName(Wire.HOST), listener));
            if (principal.getPrincipalType().equals(KafkaPrincipal.USER_TYPE)) {
                return principal;
            }
        }
        throw new UnmetRequirement("plugin:" + PRINCIPAL_BUILDER);
    }

    /** Passes the test's JAAS file to the node. A file for Kerberos is replaced by the equivalent PLAIN users. */
    private void configureUsers(String listener) throws IOException {
        String jaasFile = System.getProperty("java.security.auth.login.config");
        if (!PlainKrb5LoginModule.PRINCIPALS.isEmpty()) {
            setPlainUsers(listener, Stream.concat(jaasUsers(listener), PlainKrb5LoginModule.users()).toList());
        } else if (jaasFile != null) {
            settings.put(prefix(listener) + "sasl.jaas.file", jaasFile);
        }
    }

    private static Stream<String> jaasUsers(String listener) {
        var jaas = Configuration.getConfiguration();
        return Stream.of(listener.toLowerCase(Locale.ROOT) + ".KafkaServer", "KafkaServer")
            .map(jaas::getAppConfigurationEntry).filter(Objects::nonNull).limit(1).flatMap(Stream::of)
            .flatMap(module -> module.getOptions().entrySet().stream())
            .filter(option -> option.getKey().startsWith("user_"))
            .map(option -> option.getKey().substring("user_".length()) + ":" + option.getValue());
    }

    private void setPlainUsers(String listener, List<String> lines) throws IOException {
        var file = Files.write(Files.createTempFile("users", ".txt"), lines);
        settings.put(prefix(listener) + "sasl.plain.users.file", file.toString());
    }

    private void checkRequirements() {
        var builtIn = Set.of("", StandardAuthorizer.class.getName(), RackAwareReplicaSelector.class.getName(),
            OAuthBearerValidatorCallbackHandler.class.getName(), PlainServerCallbackHandler.class.getName());
        settings.forEach((name, value) -> {
            boolean namesClass = name.matches(".*\\.class(\\.name)?")
                || name.endsWith(".assignors") && value.matches(".*(Test|Custom|RackAware).*");
            if (namesClass && !builtIn.contains(value)) {
                throw new UnmetRequirement("plugin:" + name);
            }
        });
    }

    private void append(String name, String item) { settings.merge(name, item, (list, last) -> list + "," + last); }

    private static String prefix(String listener) { return new ListenerName(listener).configPrefix(); }
}
