package topicadmin

import (
	"context"
	"maps"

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

// ApplyInternalDefaults prepares a request for an internal topic: it marks the topic as internal and
// fills in the omitted values. It does nothing for other topics.
func (n *NewTopic) ApplyInternalDefaults(c Cluster) {
	n.internal = IsInternal(n.Name)
	if !n.internal {
		return
	}

	l, _ := systemLayout(c, n.Name)
	maps.Copy(l.configs, n.Configs)
	n.Configs = l.configs

	if n.Partitions == -1 {
		n.Partitions = l.partitions
	}
	if n.Replicas == -1 && n.Placement == nil {
		n.TargetReplicas = l.replicas
	}
}

// EnsureInternal creates the named internal topic if it does not exist, after waiting for cluster
// bootstrap. ctx limits only the caller's wait; see SystemCreations.
func EnsureInternal(ctx context.Context, c Cluster, name string) error {
	return c.SystemCreations().run(ctx, c.Runtime(), name, func(ctx context.Context) error {
		if err := c.AwaitBootstrap(ctx); err != nil {
			return err
		}

		n := NewTopic{Name: name, Partitions: -1, Replicas: -1}
		n.ApplyInternalDefaults(c)
		return ignoreExists(Create(ctx, c, n))
	})
}
