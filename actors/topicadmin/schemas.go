package topicadmin

import (
	"context"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// EnsureSchemas creates the schema registry's topic if it does not exist. It has the replication factor
// of the consumer offsets. Unlike an internal topic, it is mirrored and restored record by record.
func EnsureSchemas(ctx context.Context, c Cluster) error {
	return ignoreExists(Create(ctx, c, NewTopic{
		Name: metadata.Schemas, Partitions: 1, Replicas: -1,
		TargetReplicas: int(c.Setting("offsets.topic.replication.factor").Int()),
		// Every node replays the topic at startup, so compaction must start early.
		Configs: map[string]string{"cleanup.policy": "compact", "segment.bytes": "16777216"},
	}))
}
