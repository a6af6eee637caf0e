package status

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/storage"
)

// retentionChanges collects the effects of retention on one group in one sample.
type retentionChanges struct {
	overtaken map[string]bool   // topics in which the log start has newly passed a commit
	atRisk    map[string]string // the setting that has begun to threaten records, by topic
}

// update applies a measurement to l, and notes the changes that are events. hasLeft is set if the
// group's members have left the topic.
func (c *retentionChanges) update(l *PartitionLag, p lag.Partition, hasLeft bool, now time.Time) {
	// The commit is read before the log start, and an application can commit and trim in between, as
	// Kafka Streams does. Only the log start of the previous sample is known to precede the commit.
	earlier := lag.Partition{Committed: p.Committed, Start: min(l.start, p.Start)}
	isOvertaken := earlier.Deleted() > lag.MaxMarkers && !hasLeft
	if isOvertaken {
		l.LastOvertaken = now
	}
	if isOvertaken && !l.isOvertaken {
		if c.overtaken == nil {
			c.overtaken = map[string]bool{}
		}
		c.overtaken[l.Topic] = true
	}
	l.start, l.isOvertaken = p.Start, isOvertaken

	wasAtRisk := l.RetentionUsed >= lag.RetentionWarning
	l.update(p, now)
	if !wasAtRisk && l.RetentionUsed >= lag.RetentionWarning {
		if c.atRisk == nil {
			c.atRisk = map[string]string{}
		}
		_, c.atRisk[l.Topic] = p.RetentionUsed(now)
	}
}

// log writes at most one event of each kind per topic. g is the group's new sample.
func (c *retentionChanges) log(log *slog.Logger, g *GroupStats) {
	deleted := map[string]int64{}
	for _, l := range g.Lags {
		if c.overtaken[l.Topic] {
			deleted[l.Topic] += max(l.Deleted, 0)
		}
	}

	for _, topic := range slices.Sorted(maps.Keys(deleted)) {
		log.Warn("records were deleted before the group committed them", "event", "group.records_lost",
			"group", protocol.SanitizeLabel(g.Group), "topic", topic, "offsets", deleted[topic])
	}
	for _, topic := range slices.Sorted(maps.Keys(c.atRisk)) {
		log.Warn("retention will soon delete records that the group has not committed", "event", "group.records_at_risk",
			"group", protocol.SanitizeLabel(g.Group), "topic", topic, "limit", c.atRisk[topic])
	}
}

// fetchCounts holds the nonzero results of replica.Ref.FetchesOfDeleted.
type fetchCounts map[storage.ReplicaID]uint64

// logFetchesOfDeleted writes an event for each topic whose deleted offsets were fetched since the
// call that returned previous.
func (o *Observer) logFetchesOfDeleted(previous fetchCounts) fetchCounts {
	image := o.nodeCtx.Image()
	counts, byTopic := fetchCounts{}, map[string]uint64{}
	o.Replicas.Each(func(ref *replica.Ref) {
		n, _ := ref.FetchesOfDeleted()
		if n == 0 {
			return
		}

		counts[ref.Replica] = n
		if p := image.RaftGroup(ref.RaftGroup); p != nil && n > previous[ref.Replica] {
			byTopic[p.Topic] += n - previous[ref.Replica]
		}
	})

	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		o.nodeCtx.Log.Warn("consumers fetched records that had been deleted", "event", "topic.deleted_records_fetched",
			"topic", topic, "fetches", byTopic[topic])
	}
	return counts
}
