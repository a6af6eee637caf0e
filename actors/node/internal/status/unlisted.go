package status

import (
	"context"

	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// findNonEmpty returns the partitions that hold records, for each topic of which a group lists only
// some partitions. Adding the rest to each listing would multiply the size of a sample.
func (o *Observer) findNonEmpty(
	ctx context.Context, image *metadata.Image, groups []offsets.GroupStats,
) map[string]map[int32]bool {
	nonEmpty := map[string]map[int32]bool{}
	var raftGroups []storage.RaftGroupID
	for _, g := range groups {
		listed := map[string]int{}
		for _, p := range g.Offsets {
			listed[p.Topic]++
		}

		for _, p := range g.Offsets {
			topic := image.Topics[p.Topic]
			if topic == nil || listed[p.Topic] >= len(topic.Partitions) || nonEmpty[p.Topic] != nil {
				continue
			}
			nonEmpty[p.Topic] = map[int32]bool{}
			for _, partition := range topic.Partitions {
				raftGroups = append(raftGroups, partition.RaftGroup)
			}
		}
	}

	ctx, cancel := o.nodeCtx.Timeout(ctx, sampleStepTimeout)
	defer cancel()
	for at, bounds := range o.logBounds(ctx, raftGroups) {
		if p := image.RaftGroup(at.RaftGroup); p != nil && bounds.Start < bounds.End {
			nonEmpty[p.Topic][p.Index] = true
		}
	}
	return nonEmpty
}

// countUnlisted sets the Unlisted fields of a group's lags from the result of findNonEmpty.
func countUnlisted(lags []PartitionLag, nonEmpty map[string]map[int32]bool) {
	listed := map[string]int{}
	for _, l := range lags {
		if nonEmpty[l.Topic][l.Partition] {
			listed[l.Topic]++
		}
	}

	counted := map[string]bool{}
	for i, l := range lags {
		lags[i].Unlisted = 0
		if !l.Uncommitted && !counted[l.Topic] {
			counted[l.Topic] = true
			lags[i].Unlisted = int32(len(nonEmpty[l.Topic]) - listed[l.Topic])
		}
	}
}
