package troupe;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Collectors;
import kafka.cluster.Partition;
import kafka.server.ReplicaManager;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.ListOffsetsRequestData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.common.requests.ListOffsetsResponse;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.storage.internals.log.LogConfig;
import org.apache.kafka.storage.internals.log.LogManager;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.jdk.javaapi.OptionConverters;

/** Implements read-only queries about a broker's replicas with Metadata, ListOffsets and DescribeConfigs requests. */
public final class ReplicaViews {
    public static LogManager logManager(TroupeNode node) {
        return Stub.of(LogManager.class, new Object() {
            Object getLog(TopicPartition id) { return log(node, id); }
            Object getLog(TopicPartition id, boolean future) { return future ? Optional.empty() : log(node, id); }
            // After deleting a topic, the test framework searches these directories for Kafka's checkpoint files.
            Object liveLogDirs() { return List.of(); }
        });
    }

    public static ReplicaManager replicaManager(TroupeNode node) {
        return Stub.of(ReplicaManager.class, new Object() {
            Object logManager() { return ReplicaViews.logManager(node); }
            Object localLog(TopicPartition id) { return OptionConverters.toScala(log(node, id)); }

            Object onlinePartition(TopicPartition id) {
                return OptionConverters.toScala(hosted(node, id).map(state -> partition(node, state)));
            }
        });
    }

    private static Partition partition(TroupeNode node, MetadataResponse.PartitionMetadata state) {
        return Stub.of(Partition.class, new Object() {
            int getLeaderEpoch() { return state.leaderEpoch.orElseThrow(); }
            Object leaderReplicaIdOpt() { return OptionConverters.toScala(state.leaderId); }

            Object leaderLogIfLocal() {
                return OptionConverters.toScala(
                    state.leaderId.filter(id -> id == node.id).flatMap(id -> log(node, state.topicPartition)));
            }
        });
    }

    private static Optional<UnifiedLog> log(TroupeNode node, TopicPartition id) {
        return hosted(node, id).map(state -> Stub.of(UnifiedLog.class, new Object() {
            long logStartOffset() { return appliedLogStart(node, id); }
            long logEndOffset() { return offset(node, id, ListOffsetsRequest.LATEST_TIMESTAMP); }

            Object config() {
                var values = MetadataViews.describeConfig(node, ConfigResource.Type.TOPIC, id.topic()).stream()
                    .filter(c -> c.value() != null).collect(Collectors.toMap(c -> c.name(), c -> c.value()));
                return new LogConfig(values, MetadataViews.cache(node).topicConfig(id.topic()).stringPropertyNames());
            }
        }));
    }

    private static Optional<MetadataResponse.PartitionMetadata> hosted(TroupeNode node, TopicPartition id) {
        return MetadataViews.partition(node, id).filter(p -> node.isRunning() && p.replicaIds.contains(node.id));
    }

    /** DeleteRecords returns after the commit, so this waits until a follower has applied the leader's log start. */
    private static long appliedLogStart(TroupeNode node, TopicPartition id) {
        long earliest = ListOffsetsRequest.EARLIEST_TIMESTAMP;
        hosted(node, id).flatMap(p -> p.leaderId).map(node.cluster::node).filter(TroupeNode::isRunning)
            .ifPresent(leader -> Calls.await("the log start of " + id + " on node " + node.id,
                () -> offset(leader, id, earliest) <= offset(node, id, earliest)));
        return offset(node, id, earliest);
    }

    /** Reads an offset from the node's own replica. The debugging replica ID allows this on followers. */
    static long offset(TroupeNode node, TopicPartition id, long timestamp) {
        var partition = new ListOffsetsRequestData.ListOffsetsPartition()
            .setPartitionIndex(id.partition()).setTimestamp(timestamp);
        var topic = new ListOffsetsRequestData.ListOffsetsTopic().setName(id.topic()).setPartitions(List.of(partition));
        var request = new ListOffsetsRequestData()
            .setReplicaId(ListOffsetsRequest.DEBUGGING_REPLICA_ID).setTopics(List.of(topic));

        // Kafka's tests read a log object, which always exists. A restarted replica rejects requests for a moment.
        var response = new AtomicReference<ListOffsetsResponse>();
        Calls.await("the replica of " + id + " on node " + node.id, () -> {
            response.set(node.call(request));
            return !response.get().errorCounts().containsKey(Errors.NOT_LEADER_OR_FOLLOWER);
        });
        return Wire.checked(response.get()).topics().get(0).partitions().get(0).offset();
    }
}
