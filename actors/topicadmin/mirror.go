package topicadmin

import (
	"context"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// CreateMirrorTopic creates a read-only topic with the default replication factor and the limits of
// CreateTopics. It does not wait for the leaders.
func CreateMirrorTopic(
	ctx context.Context, c Cluster, name string, partitions int, settings map[string]string, link metadata.TopicMirror,
) error {
	n := NewTopic{Name: name, Partitions: partitions, Replicas: -1, Configs: settings, Mirror: &link}
	if err := n.Plan(c); err != nil {
		return err
	}
	return metadata.CommandError(n.submit(ctx, c))
}

// GrowMirrorTopic increases the partition count of a mirror topic.
func GrowMirrorTopic(ctx context.Context, c Cluster, t *metadata.Topic, partitions int) error {
	return AddPartitions(ctx, c, t, partitions, nil, new(Budget), false)
}
