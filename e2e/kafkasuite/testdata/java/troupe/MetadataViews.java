package troupe;

import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import kafka.raft.KafkaRaftManager;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.DescribeConfigsResponseData;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.requests.DescribeConfigsResponse;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.image.loader.MetadataLoader;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.apache.kafka.raft.RaftLog;

/** Implements Kafka's metadata cache and controller queries with requests to Troupe. */
public final class MetadataViews {
    public static KRaftMetadataCache cache(TroupeNode node) {
        return Stub.of(KRaftMetadataCache.class, new Object() {
            boolean hasAliveBroker(int id) { return node.metadata().brokersById().containsKey(id); }
            Object getTopicId(String name) { return topicIds(node).getOrDefault(name, Uuid.ZERO_UUID); }
            Object numPartitions(String name) { return topic(node, name).map(t -> t.partitionMetadata().size()); }

            boolean contains(Object key) {
                return (key instanceof TopicPartition id ? partition(node, id) : topic(node, (String) key)).isPresent();
            }

            Object getLeaderAndIsr(String name, int index) {
                return partition(node, new TopicPartition(name, index)).map(p -> new LeaderAndIsr(p.leaderId.orElse(-1),
                    p.leaderEpoch.orElse(-1), p.inSyncReplicaIds, LeaderRecoveryState.RECOVERED, 0));
            }

            Optional<Node> getAliveBrokerNode(int id, ListenerName listener) {
                return Optional.ofNullable(node.metadata().brokersById().get(id))
                    .map(n -> new Node(id, n.host(), node.cluster.node(id).clientPort(listener.value()), n.rack()));
            }

            Object getPartitionLeaderEndpoint(String name, int index, ListenerName listener) {
                return partition(node, new TopicPartition(name, index))
                    .map(p -> p.leaderId.flatMap(id -> getAliveBrokerNode(id, listener)).orElse(Node.noNode()));
            }

            Object getPartitionReplicaEndpoints(TopicPartition id, ListenerName listener) {
                return partition(node, id).stream().flatMap(p -> p.replicaIds.stream())
                    .flatMap(replica -> getAliveBrokerNode(replica, listener).stream())
                    .collect(Collectors.toMap(Node::id, n -> n));
            }

            Object topicConfig(String name) {
                var overrides = new Properties();
                describeConfig(node, ConfigResource.Type.TOPIC, name).stream()
                    .filter(c -> c.configSource() == DescribeConfigsResponse.ConfigSource.TOPIC_CONFIG.id())
                    .forEach(c -> overrides.put(c.name(), c.value()));
                return overrides;
            }
        });
    }

    public static Controller controller(TroupeCluster cluster) {
        return Stub.of(Controller.class, new Object() {
            boolean isActive() { return true; }

            Object waitForReadyBrokers(int count) {
                Calls.await(count + " brokers", () -> cluster.anyNode().metadata().brokers().size() >= count);
                return CompletableFuture.completedFuture(null);
            }

            CompletableFuture<Map<String, Uuid>> findAllTopicIds(Object context) {
                var node = cluster.anyNode();
                node.syncMetadata();
                return CompletableFuture.completedFuture(topicIds(node));
            }

            Object findTopicIds(Object context, Collection<String> names) {
                return findAllTopicIds(context).thenApply(ids -> names.stream().filter(ids::containsKey)
                    .collect(Collectors.toMap(name -> name, name -> ResultOrError.of(ids.get(name)))));
            }
        });
    }

    /**
     * Tests wait for metadata propagation by comparing each loader's offset with the end offset of raftManager. Both
     * are constant here, and reading the loader's offset blocks until the node is up to date.
     */
    public static MetadataLoader loader(TroupeNode node) {
        return Stub.of(MetadataLoader.class, new Object() {
            long lastAppliedOffset() {
                node.syncMetadata();
                return 0;
            }
        });
    }

    public static KafkaRaftManager<?> raftManager() {
        var log = Stub.of(RaftLog.class, new Object() {
            Object endOffset() { return new LogOffsetMetadata(1); }
        });
        return Stub.of(KafkaRaftManager.class, new Object() {
            Object raftLog() { return log; }
        });
    }

    static Optional<MetadataResponse.PartitionMetadata> partition(TroupeNode node, TopicPartition id) {
        return topic(node, id.topic()).stream().flatMap(t -> t.partitionMetadata().stream())
            .filter(p -> p.partition() == id.partition()).findAny();
    }

    static List<DescribeConfigsResponseData.DescribeConfigsResourceResult> describeConfig(
            TroupeNode node, ConfigResource.Type type, String name) {
        var resource = new DescribeConfigsRequestData.DescribeConfigsResource()
            .setResourceType(type.id()).setResourceName(name).setConfigurationKeys(null);
        DescribeConfigsResponse response = node.call(new DescribeConfigsRequestData().setResources(List.of(resource)));
        return Wire.checked(response).data().results().get(0).configs();
    }

    private static Optional<MetadataResponse.TopicMetadata> topic(TroupeNode node, String name) {
        return node.metadata().topicMetadata().stream().filter(t -> t.topic().equals(name)).findAny();
    }

    private static Map<String, Uuid> topicIds(TroupeNode node) {
        return node.metadata().topicMetadata().stream().collect(Collectors.toMap(t -> t.topic(), t -> t.topicId()));
    }
}
