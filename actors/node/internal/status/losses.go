package status

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// retentionChanges collects the effects of retention on one group in one sample.
type retentionChanges struct {
	unsaved []offsets.PartitionOffset // losses that the coordinator has not stored
	lost    map[string]int64          // newly lost offsets by topic
	atRisk  map[string]string         // the setting that has begun to threaten records, by topic
}

// update applies a sample to l, and notes the changes that are events.
func (c *retentionChanges) update(l *PartitionLag, s lag.LossSample) {
	lost := l.LossTracker.Update(s)
	if isReported := lost > 0 && l.Loss.Time == s.Time.UnixMilli(); isReported {
		if c.lost == nil {
			c.lost = map[string]int64{}
		}
		c.lost[l.Topic] += lost
	}

	wasAtRisk := l.RetentionUsed >= lag.RetentionWarning
	s.Loss = l.Loss
	l.update(s.Partition, s.Time)
	if !wasAtRisk && l.RetentionUsed >= lag.RetentionWarning && s.Deleted() == 0 {
		if c.atRisk == nil {
			c.atRisk = map[string]string{}
		}
		_, c.atRisk[l.Topic] = s.RetentionUsed(s.Time)
	}
}

// log writes at most one event of each kind per topic.
func (c *retentionChanges) log(log *slog.Logger, groupID string) {
	for _, topic := range slices.Sorted(maps.Keys(c.lost)) {
		log.Warn("records were deleted before the group committed them", "event", "group.records_lost",
			"group", protocol.SanitizeLabel(groupID), "topic", topic, "offsets", c.lost[topic])
	}
	for _, topic := range slices.Sorted(maps.Keys(c.atRisk)) {
		log.Warn("retention will soon delete records that the group has not committed", "event", "group.records_at_risk",
			"group", protocol.SanitizeLabel(groupID), "topic", topic, "limit", c.atRisk[topic])
	}
}

// saveLosses sends losses to a local coordinator without waiting. The next sample repeats those
// that were not stored.
func (o *Observer) saveLosses(partition int32, groupID string, losses []offsets.PartitionOffset) {
	if len(losses) == 0 {
		return
	}

	topics := coordinator.TopicLookup(o.nodeCtx.Image())
	o.Groups.DoAtPartition(partition, false,
		func(now int64, c *group.Coordinator) { c.SaveLosses(now, groupID, losses, topics) }, func(*protocol.Error) {})
}
