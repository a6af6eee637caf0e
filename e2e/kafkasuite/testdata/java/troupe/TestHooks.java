package troupe;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import kafka.server.KafkaBroker;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.requests.ListOffsetsRequest;

/** The code that Patches inserts into Kafka's classes. */
public final class TestHooks {
    /** Replaces a wait for a setting in the broker's KafkaConfig object. */
    public static void awaitSetting(KafkaBroker broker, String name, String value) {
        var node = cluster().node(broker.config().nodeId());
        Calls.await(name + "=" + value, () ->
            MetadataViews.describeConfig(node, ConfigResource.Type.BROKER, Integer.toString(node.id)).stream()
                .anyMatch(c -> c.name().equals(name) && value.equals(c.value())));
    }

    /** Tests close each segment with a tiny offset index. Troupe has no such index, so the records would stay local. */
    public static Map<String, String> withImmediateUploads(Map<String, String> topicConfig) {
        var config = new HashMap<>(topicConfig);
        config.put("local.retention.ms", "1");
        return config;
    }

    /** Waits until the first record of each partition exists only in the object store. */
    public static void awaitTiered(List<TopicPartition> partitions) {
        partitions.forEach(id -> awaitLocalLogStarts(Map.of(id, 1L)));
    }

    /** Treats the offsets as minimums, because Troupe has no active segment that must remain local. */
    public static void awaitLocalLogStarts(Map<TopicPartition, Long> offsets) {
        offsets.forEach((id, minimum) -> {
            for (int replica : MetadataViews.partition(cluster().anyNode(), id).orElseThrow().replicaIds) {
                var node = cluster().node(replica);
                Calls.await("local log start " + minimum + " of " + id + " on node " + replica,
                    () -> ReplicaViews.offset(node, id, ListOffsetsRequest.EARLIEST_LOCAL_TIMESTAMP) >= minimum);
            }
        });
    }

    private static TroupeCluster cluster() { return TroupeCluster.all().iterator().next(); }
}
