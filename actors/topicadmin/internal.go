package topicadmin

import (
	"context"

	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// QuorumTopic is Kafka's topic name for the metadata log. No topic may use it.
const QuorumTopic = "__cluster_metadata"

// internalTopics maps each topic that stores coordinator state to the prefix of the broker settings
// that size it.
var internalTopics = map[string]string{
	metadata.ConsumerOffsets:  "offsets.topic",
	metadata.TransactionState: "transaction.state.log",
	metadata.ShareGroupState:  "share.coordinator.state.topic",
}

// IsInternal reports whether name is reserved for a topic that stores coordinator state.
func IsInternal(name string) bool { return internalTopics[name] != "" }

// internalPartitions returns the configured partition count of an internal topic.
func internalPartitions(c Cluster, name string) int {
	return int(c.Setting(internalTopics[name] + ".num.partitions").Int())
}

// ApplyInternalDefaults prepares a request for an internal topic: it marks the topic as internal and
// fills in the omitted values. It does nothing for other topics.
func (n *NewTopic) ApplyInternalDefaults(c Cluster) {
	n.internal = IsInternal(n.Name)
	if !n.internal {
		return
	}
	if _, set := n.Configs["cleanup.policy"]; !set {
		n.Configs = metadata.MergeConfigs(n.Configs, map[string]*string{"cleanup.policy": new("compact")}, false)
	}
	if n.Partitions == -1 {
		n.Partitions = internalPartitions(c, n.Name)
	}
	if n.Replicas == -1 && n.Placement == nil {
		n.useDefaultReplicationFactor(c, internalTopics[n.Name]+".replication.factor")
	}
}

// EnsureInternal creates the named internal topic if it does not exist, after waiting for cluster
// bootstrap.
func EnsureInternal(ctx context.Context, c Cluster, name string) error {
	ctx = metadata.WithCaller(ctx, fairshare.Tenant{}) // The topic serves all tenants.
	if err := c.AwaitBootstrap(ctx); err != nil {
		return err
	}
	n := NewTopic{Name: name, Partitions: -1, Replicas: -1}
	n.ApplyInternalDefaults(c)
	return ignoreExists(Create(ctx, c, n))
}
