package kafka.server;

import java.util.concurrent.CompletableFuture;
import kafka.network.SocketServer;
import kafka.raft.KafkaRaftManager;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.metadata.KafkaConfigSchema;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;
import org.apache.kafka.server.authorizer.Authorizer;
import scala.Option;
import troupe.MetadataViews;
import troupe.SecurityViews;
import troupe.Stub;
import troupe.TroupeCluster;
import troupe.UnmetRequirement;

/** Replaces Kafka's controller. It has no process: its settings apply to all nodes, and any node serves its queries. */
public class ControllerServer {
    private final SharedServer shared;
    private final TroupeCluster cluster;

    public ControllerServer(SharedServer shared, KafkaConfigSchema schema, BootstrapMetadata bootstrap) {
        this.shared = shared;
        cluster = TroupeCluster.of(shared);
        cluster.configure(config(), bootstrap);
    }

    public void startup() {}

    public void shutdown() {
        if (cluster.isInUse()) {
            throw new UnmetRequirement("ControllerServer.shutdown");
        }
    }

    public SharedServer sharedServer() { return shared; }
    public KafkaConfig config() { return shared.controllerConfig(); }
    public String clusterId() { return cluster.anyNode().metadata().clusterId(); }
    public Controller controller() { return MetadataViews.controller(cluster); }
    public KafkaRaftManager<?> raftManager() { return MetadataViews.raftManager(); }

    public Option<Plugin<Authorizer>> authorizerPlugin() {
        return SecurityViews.authorizer(config(), cluster.anyNode());
    }

    /**
     * The Scala harness sends some admin requests directly to the controller; its default broker listener serves them.
     * The other framework has no such listener and uses this port for bootstrap.controllers.
     */
    public SocketServer socketServer() {
        var node = cluster.anyNode();
        if (!node.hasListener("PLAINTEXT")) {
            throw new UnmetRequirement("ControllerServer.socketServer");
        }
        return Stub.of(SocketServer.class, new Object() {
            int boundPort(ListenerName listener) { return node.clientPort("PLAINTEXT"); }
        });
    }

    /** The Scala harness waits for this port before it creates brokers, but never connects to it. */
    public CompletableFuture<Integer> socketServerFirstBoundPortFuture() {
        return CompletableFuture.completedFuture(0);
    }
}
