package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// CreateMirrorTopic creates a read-only topic with the default replication factor and the limits of
// CreateTopics. It does not wait for the leaders.
func CreateMirrorTopic(
	ctx context.Context, c Cluster, name string, partitions int, settings map[string]string, link metadata.TopicMirror,
) error {
	n := newTopic{name: name, partitions: partitions, replicas: -1, configs: settings, mirror: &link}
	if err := n.plan(c); err != nil {
		return err
	}
	return commandError(n.commit(ctx, c))
}

// GrowMirrorTopic increases the partition count of a mirror topic.
func GrowMirrorTopic(ctx context.Context, c Cluster, t *metadata.Topic, partitions int) error {
	want := kmsg.CreatePartitionsRequestTopic{Topic: t.Name, Count: int32(partitions)}
	return addPartitions(ctx, c, t, want, new(creationBudget), false)
}

// EnsureOffsetsTopic creates __consumer_offsets if it does not exist.
func EnsureOffsetsTopic(ctx context.Context, c Cluster) error {
	kind := groupCoordinators
	return ensureInternalTopic(ctx, c, kind.topic, kind.partitionsSetting, kind.replicasSetting)
}
