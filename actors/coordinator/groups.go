package coordinator

import (
	"time"

	"github.com/google/uuid"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// GroupKind returns the Kind for group coordinators. config is called for each new state machine,
// retention is the offset expiration interval, and memory is the node-wide limit in bytes.
func GroupKind(config func() group.Config, retention time.Duration, memory int64) Kind[*group.Coordinator] {
	return Kind[*group.Coordinator]{
		Name:      "groups",
		Topic:     metadata.ConsumerOffsets,
		Partition: coordination.PartitionOf,
		New: func(b coordination.Budget) *group.Coordinator {
			c := config()
			c.Offsets.Budget = b
			return group.New(c, uuid.NewString)
		},
		Retention: retention,
		Memory:    memory,
	}
}

// TopicLookup returns a function that resolves a topic name to its ID and partition count in image.
func TopicLookup(image *metadata.Image) offsets.TopicLookup {
	return func(name string) ([16]byte, int) {
		t := image.Topics[name]
		if t == nil {
			return [16]byte{}, 0
		}
		return t.ID, len(t.Partitions)
	}
}
