package evidence

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// NewGroup returns the current observation of a described group, without its partitions.
func NewGroup(g *adminclient.Group) diagnosis.Group {
	return diagnosis.Group{
		Name: g.Name, State: g.State, Members: len(g.Members), Time: time.Now(),
		IsRedrive: g.Type != adminclient.ShareGroup && deadletter.IsRedriveGroupID(g.Name),
	}
}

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

// LoadUncommitted returns the value of diagnosis.Group.Uncommitted. It includes the partitions
// whose offsets cannot be listed, because they may hold records.
func LoadUncommitted(
	ctx context.Context, client *kgo.Client, g *adminclient.Group,
) (all []diagnosis.PartitionOffsets, err error) {
	if len(g.Members) > 0 || g.Type == adminclient.ShareGroup || len(g.Committed) == 0 {
		return nil, nil
	}

	metadata, err := metadataRequest(adminclient.Topics(g)).RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("list partitions: %w", err)
	}
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			if _, listed := g.Committed.Lookup(*t.Topic, p.Partition); !listed {
				name := diagnosis.TopicPartition{Topic: *t.Topic, Partition: p.Partition}
				all = append(all, diagnosis.PartitionOffsets{TopicPartition: name})
			}
		}
	}

	err = LoadPermittedOffsets(ctx, client, all, func(string) bool { return false })
	return slices.DeleteFunc(all, func(p diagnosis.PartitionOffsets) bool { return p.End >= 0 && p.Start == p.End }), err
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
		retention.Loss.Uncertain = p.Lag.IsLossUncertain()
		retention.Used, retention.Limit = p.Lag.RetentionUsed(time.Now())
	}
}
