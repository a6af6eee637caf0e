package kafka.server;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import kafka.network.SocketServer;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.storage.internals.log.LogManager;
import scala.Option;
import troupe.MetadataViews;
import troupe.ReplicaViews;
import troupe.SecurityViews;
import troupe.Stub;
import troupe.TroupeCluster;
import troupe.TroupeNode;

/** Replaces Kafka's in-process broker with a Troupe process. Both test frameworks construct this class. */
public class BrokerServer implements KafkaBroker {
    private final SharedServer shared;
    private final KafkaConfig config;
    private final TroupeNode node;
    private final SocketServer sockets;

    public BrokerServer(SharedServer shared) {
        this.shared = shared;
        // Tests choose request versions by this setting, and Troupe implements only released versions.
        var settings = new HashMap<>(shared.brokerConfig().originals());
        settings.put("unstable.api.versions.enable", "false");
        config = new KafkaConfig(settings, false);
        node = TroupeCluster.of(shared).node(config().nodeId());
        sockets = Stub.of(SocketServer.class, new Object() {
            int boundPort(ListenerName listener) { return node.clientPort(listener.value()); }
        });
        shared.loader_$eq(MetadataViews.loader(node));
    }

    public void startup() { node.start(config()); }
    public void shutdown() { node.stop(); }
    public void shutdown(Duration timeout) { node.stop(); }
    public void awaitShutdown() {} // shutdown is synchronous
    public boolean isShutdown() { return !node.isRunning(); }
    public BrokerState brokerState() { return node.isRunning() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING; }

    public SharedServer sharedServer() { return shared; }
    public KafkaConfig config() { return config; }
    public String clusterId() { return node.metadata().clusterId(); }
    public int boundPort(ListenerName listener) { return sockets.boundPort(listener); }
    public SocketServer socketServer() { return sockets; }

    public Option<Plugin<Authorizer>> authorizerPlugin() { return SecurityViews.authorizer(config(), node); }
    public CredentialProvider credentialProvider() { return SecurityViews.credentials(node); }
    public DelegationTokenCache tokenCache() { return SecurityViews.tokens(node); }
    public KRaftMetadataCache metadataCache() { return MetadataViews.cache(node); }
    public LogManager logManager() { return ReplicaViews.logManager(node); }
    public ReplicaManager replicaManager() { return ReplicaViews.replicaManager(node); }

    public GroupCoordinator groupCoordinator() {
        return Stub.of(GroupCoordinator.class, new Object() {
            Object groupMetadataTopicConfigs() { return Map.of("cleanup.policy", "compact"); }
        });
    }

    public KafkaApis dataPlaneRequestProcessor() {
        return Stub.of(KafkaApis.class, new Object() {
            Object authorizerPlugin() { return BrokerServer.this.authorizerPlugin(); }
            Object metadataCache() { return BrokerServer.this.metadataCache(); }
            int brokerId() { return node.id; }
            boolean isConsumerGroupProtocolEnabled() { return true; }
        });
    }
}
