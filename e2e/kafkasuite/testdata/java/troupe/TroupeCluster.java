package troupe;

import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.common.metadata.UserScramCredentialRecord;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;

/**
 * The Troupe nodes of one test cluster. The Scala harness starts brokers one at a time, but Troupe needs all initial
 * members to bootstrap. Processes therefore start when the test first uses a node. Later nodes join the cluster.
 */
public final class TroupeCluster {
    private static final Map<String, TroupeCluster> CLUSTERS = new ConcurrentHashMap<>();
    /** Troupe cannot run below these Kafka feature levels. */
    private static final Map<String, Integer> MIN_FEATURE_LEVELS = Map.of(
        "metadata.version", 33, "transaction.version", 2, "group.version", 1, "share.version", 1, "streams.version", 1);

    private final Map<Integer, TroupeNode> nodes = new ConcurrentSkipListMap<>();
    private BootstrapMetadata bootstrap;
    private RuntimeException bootstrapFailure;
    private volatile List<TroupeNode> initialMembers = List.of();
    volatile KafkaConfig controllerConfig;
    /** Set after the test method returns, when nodes no longer need a graceful shutdown. */
    volatile boolean tearingDown;

    public static TroupeCluster of(SharedServer server) {
        return CLUSTERS.computeIfAbsent(server.clusterId(), id -> new TroupeCluster());
    }

    static Collection<TroupeCluster> all() { return CLUSTERS.values(); }

    public synchronized void configure(KafkaConfig controllerConfig, BootstrapMetadata bootstrap) {
        this.controllerConfig = controllerConfig;
        this.bootstrap = bootstrap;
    }

    public TroupeNode node(int id) { return nodes.computeIfAbsent(id, key -> new TroupeNode(this, id)); }

    public TroupeNode anyNode() {
        return nodes.values().stream().filter(TroupeNode::isRunning).findFirst()
            .orElseThrow(() -> new IllegalStateException("no node is running"));
    }

    public boolean isInUse() { return !tearingDown && nodes.values().stream().anyMatch(TroupeNode::isRunning); }

    boolean hasStarted() { return !initialMembers.isEmpty(); }

    boolean hasMajority() {
        return 2 * initialMembers.stream().filter(TroupeNode::isRunning).count() > initialMembers.size();
    }

    synchronized void checkFeatureLevels() {
        new TreeMap<>(MIN_FEATURE_LEVELS).forEach((feature, level) -> {
            if (bootstrap.featureLevel(feature) < level) {
                throw new UnmetRequirement("feature:" + feature);
            }
        });
    }

    /** Launches the nodes that the test has started so far, unless the cluster is already bootstrapped. */
    synchronized void ensureStarted() {
        if (bootstrapFailure != null && !tearingDown) {
            throw new IllegalStateException("the cluster failed to start", bootstrapFailure);
        }
        if (hasStarted() || tearingDown) {
            return;
        }
        initialMembers = nodes.values().stream().filter(TroupeNode::isConfigured).toList();
        try {
            initialMembers.forEach(TroupeNode::launch);
            initialMembers.forEach(TroupeNode::awaitReady);
            for (var node : initialMembers) {
                Calls.await("all nodes to register", () -> node.metadata().brokers().size() == initialMembers.size());
            }
            for (var record : bootstrap.records()) {
                if (hasStarted() && record.message() instanceof UserScramCredentialRecord user) {
                    SecurityViews.createBootstrapUser(anyNode(), user);
                    initialMembers.forEach(TroupeNode::syncMetadata);
                }
            }
        } catch (RuntimeException e) {
            bootstrapFailure = e;
            throw e;
        }
    }

    /** Returns the command-line flag with which a node finds its peers. */
    String membershipFlag(TroupeNode node) {
        if (initialMembers.contains(node)) {
            return initialMembers.stream().map(n -> n.id + "@" + n.address("control") + "/" + n.port("bulk"))
                .collect(Collectors.joining(",", "--peers=", ""));
        }
        return initialMembers.stream().map(n -> n.address("control")).collect(Collectors.joining(",", "--join=", ""));
    }

    /** Kills all remaining nodes and returns a message for each node that exited unexpectedly. */
    List<String> close() {
        tearingDown = true;
        nodes.values().forEach(TroupeNode::stop);
        all().remove(this);
        return nodes.values().stream().map(node -> node.crash).filter(Objects::nonNull).toList();
    }
}
