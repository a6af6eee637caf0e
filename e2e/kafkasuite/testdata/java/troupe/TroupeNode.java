package troupe;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Random;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.message.CreateTopicsRequestData;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.MetadataResponse;

/** One Troupe process. Its ports and data directory persist across restarts. */
public final class TroupeNode {
    // Ports are outside the ephemeral range, so that no client takes the port of a stopped node.
    private static final int FIRST_PORT = Integer.getInteger("troupe.port.first");
    private static final int PORT_COUNT = Integer.getInteger("troupe.port.count");
    private static int portCursor = new Random().nextInt(PORT_COUNT);

    public final int id;
    final TroupeCluster cluster;
    final Map<String, Integer> ports = new ConcurrentHashMap<>();
    /** Describes an unexpected exit, or is null. */
    volatile String crash;

    private final Path log;
    private final List<LoginProxy> proxies = new CopyOnWriteArrayList<>();
    private volatile NodeConfig config;
    private volatile Process process;

    TroupeNode(TroupeCluster cluster, int id) {
        this.cluster = cluster;
        this.id = id;
        log = Worker.logDir.resolve("node-" + id + ".log");
    }

    public void start(KafkaConfig kafkaConfig) {
        if (process != null) {
            return;
        }
        cluster.checkFeatureLevels();
        config = Calls.unchecked(() -> new NodeConfig(this, cluster.controllerConfig, kafkaConfig));
        if (cluster.hasStarted()) {
            launch();
            // Without a majority, the node only becomes ready after the test has restarted more nodes.
            if (cluster.hasMajority()) {
                awaitReady();
            }
        }
    }

    public void stop() {
        cluster.ensureStarted();
        var stopping = process;
        if (stopping == null) {
            return;
        }
        if (!stopping.isAlive()) {
            crash = describeExit(stopping);
        } else if (cluster.tearingDown) {
            stopping.destroyForcibly();
        } else {
            stopping.destroy();
        }
        if (!Calls.unchecked(() -> stopping.waitFor(Calls.TIMEOUT_MS, TimeUnit.MILLISECONDS))) {
            crash = "node " + id + " did not shut down";
            stopping.destroyForcibly();
        } else if (stopping.exitValue() == 2) { // Go panic
            crash = describeExit(stopping);
        }
        process = null;
        proxies.forEach(LoginProxy::close);
        proxies.clear();
    }

    public boolean isRunning() {
        cluster.ensureStarted();
        return process != null;
    }

    public boolean hasListener(String listener) { return ports.containsKey(listener); }

    public int clientPort(String listener) {
        cluster.ensureStarted();
        return Objects.requireNonNull(ports.get(listener), "node " + id + " has no listener " + listener);
    }

    /** Returns this node's view of all brokers and topics. */
    public MetadataResponse metadata() { return callOrFallBack(new MetadataRequestData().setTopics(null)); }

    /** Waits until the node has applied all committed metadata. Troupe does so before it validates CreateTopics. */
    void syncMetadata() {
        var request = new CreateTopicsRequestData().setValidateOnly(true).setTimeoutMs(Calls.TIMEOUT_MS / 2);
        request.topics().add(new CreateTopicsRequestData.CreatableTopic()
            .setName("troupe-adapter-barrier").setNumPartitions(1).setReplicationFactor((short) 1));
        Wire.checked(callOrFallBack(request));
    }

    /** Sends a request to this node as a super user. */
    <R extends AbstractResponse> R call(ApiMessage request) {
        cluster.ensureStarted();
        try (var socket = Wire.login(port(NodeConfig.ADMIN_LISTENER), NodeConfig.ADMIN_USER)) {
            return Wire.call(socket, request);
        } catch (IOException e) {
            throw new UncheckedIOException(ApiKeys.forId(request.apiKey()) + " request to node " + id, e);
        }
    }

    /** Uses another node if this node is stopped, because tests also read the metadata of stopped brokers. */
    private <R extends AbstractResponse> R callOrFallBack(ApiMessage request) {
        return (isRunning() ? this : cluster.anyNode()).call(request);
    }

    boolean isConfigured() { return config != null; }

    int port(String name) { return ports.computeIfAbsent(name, key -> allocatePort()); }

    String address(String name) { return Wire.HOST + ":" + port(name); }

    void launch() {
        process = Calls.unchecked(() -> {
            for (var entry : config.proxyUsers.entrySet()) {
                String listener = entry.getKey();
                proxies.add(new LoginProxy(port(listener), port(NodeConfig.upstream(listener)), entry.getValue()));
            }
            var file = log.resolveSibling("node-" + id + ".properties");
            config.write(file);
            // Tests add brokers to secured single nodes, which have no peer certificates.
            var builder = new ProcessBuilder(System.getProperty("troupe.binary"), "server", "--config=" + file,
                "--security.insecure=true", "--peer.allow.anonymous=true", cluster.membershipFlag(this));
            builder.environment().keySet().removeIf(name -> name.startsWith("TROUPE_"));
            builder.environment().put("TROUPETEST_SKIP_BOOTSTRAP_WAIT", "1");
            return builder.redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile()))
                .start();
        });
    }

    void awaitReady() {
        Calls.await("node " + id + " to start", () -> {
            if (!process.isAlive()) {
                throw new IllegalStateException(describeExit(process));
            }
            // Tests restart nodes while some partitions are unavailable, so this does not use /readyz.
            var metadata = metadata();
            return metadata.controller() != null && metadata.brokersById().containsKey(id);
        });
    }

    private String describeExit(Process exited) {
        var lines = Calls.unchecked(() -> Files.readAllLines(log));
        return "node " + id + " exited with code " + exited.exitValue() + ": "
            + String.join(" ", lines.subList(Math.max(0, lines.size() - 2), lines.size()));
    }

    private static synchronized int allocatePort() {
        IOException last = null;
        for (int i = 0; i < PORT_COUNT; i++) {
            portCursor = (portCursor + 1) % PORT_COUNT;
            try (var probe = new ServerSocket(FIRST_PORT + portCursor, 0, InetAddress.getByName(Wire.HOST))) {
                return probe.getLocalPort();
            } catch (IOException e) {
                last = e;
            }
        }
        throw new UncheckedIOException("all " + PORT_COUNT + " ports from " + FIRST_PORT + " are in use", last);
    }
}
