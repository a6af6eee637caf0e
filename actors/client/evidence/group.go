package evidence

import (
	"time"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// GroupPartitions returns the partitions of g.Progress as input for LoadOffsets and SetLag.
func GroupPartitions(g *adminclient.Group) (all []diagnosis.PartitionOffsets) {
	for _, p := range g.Progress() {
		all = append(all, diagnosis.PartitionOffsets{
			TopicPartition: diagnosis.TopicPartition{Topic: p.Topic, Partition: p.Partition},
			Offsets:        diagnosis.Offsets{Committed: p.Committed},
			Member:         p.Members,
		})
	}
	return all
}

// Lags returns g.Lags for the log bounds that LoadOffsets has stored in the group's partitions.
func Lags(g *adminclient.Group, partitions []diagnosis.PartitionOffsets) []adminclient.PartitionLag {
	index := partitionSet{}
	for i := range partitions {
		index.add(&partitions[i])
	}
	return g.Lags(func(topic string, partition int32) (start, end int64) {
		p := index[topic][partition]
		return p.Start, p.End
	})
}

// SetLag copies a group's measured lag to its partitions. Both lists are in the order of Progress.
func SetLag(partitions []diagnosis.PartitionOffsets, lags []adminclient.PartitionLag) {
	for i, p := range lags {
		partitions[i].Lag = p.Lag.OffsetLag()
		partitions[i].HasRecord = p.Lag.Next.Outcome == lag.Found
		partitions[i].Drained = p.Lag.Next.Outcome == lag.NoRecord
		partitions[i].Skipped = p.Skipped

		retention := &partitions[i].Retention
		retention.Loss = p.Lag.Loss
		retention.Deleted = p.Lag.Deleted()
		retention.Used, retention.Limit = p.Lag.RetentionUsed(time.Now())
	}
}
