package diagnosis

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/protocol/shell"
)

// Retention is the evidence about the deletion of a partition's uncommitted records.
type Retention struct {
	Deleted int64   // result of lag.Partition.Deleted, or 0 if it is unknown
	Used    float64 // result of lag.Partition.RetentionUsed
	Limit   string  // the setting to which Used refers
}

// diagnoseRetention reports uncommitted records that have been deleted or soon will be.
func (g Group) diagnoseRetention() (all []Finding) {
	deleted := filter(g.Partitions, func(p PartitionOffsets) bool { return p.Retention.Deleted > 0 })
	if deleted != nil {
		all = append(all, g.describeDeleted(deleted))
	}

	fetched := filter(slices.Sorted(maps.Keys(g.DeletedFetches)), func(topic string) bool {
		return g.Time.Sub(g.DeletedFetches[topic]) < lag.AlertDuration
	})
	if fetched != nil {
		all = append(all, g.describeDeletedFetches(fetched))
	}

	atRisk := filter(g.Partitions, func(p PartitionOffsets) bool { return p.Retention.Used >= lag.RetentionWarning })
	if atRisk != nil {
		all = append(all, describeAtRisk(atRisk))
	}
	return all
}

func (g Group) describeDeleted(partitions []PartitionOffsets) Finding {
	var total int64
	for _, p := range partitions {
		total += p.Retention.Deleted
	}

	left := g.leftTopics()
	overtaken := filter(partitions, func(p PartitionOffsets) bool {
		return p.Retention.Deleted > lag.MaxMarkers && !left[p.Topic]
	})
	p := slices.Concat(overtaken, partitions)[0]

	f := note(RecordsDeleted, "offsets in %s were deleted before the group committed them", List(partitions)).
		withEvidence("the log starts %s after the group's commits", Count(total, "offset")).
		withEvidence("%s has committed offset %d and log start offset %d", p, p.Committed, p.Start)
	switch {
	case overtaken != nil:
		f.Fault = true
		if g.Members > 0 {
			f = f.withEvidence("running consumers may have fetched them already, and would lose them in a restart")
		}

		// The retention comes before the reset, because it could delete the new offset too.
		f = f.withRemedy("%s   # raise retention.ms or retention.bytes, whichever applies",
			shell.Command("troupe topic describe", p.Topic))
	case left[p.Topic]:
		f = f.withEvidence("the group's members no longer consume %s", p.Topic)
	default:
		f = f.withEvidence("so few offsets may be only transaction markers, which many clients never commit")
	}
	return g.withResetOfDeleted(g.withOffsetDeletion(f, partitions), partitions)
}

// describeDeletedFetches returns no fault, because a fetch names no group.
func (g Group) describeDeletedFetches(topics []string) Finding {
	f := note(DeletedFetched, "a consumer, not necessarily of this group, fetched deleted offsets of %s", List(topics))
	for _, topic := range topics[:min(len(topics), maxListed)] {
		at := g.DeletedFetches[topic].UTC().Format(time.RFC3339)
		f = f.withEvidence("the last such fetch of %s was at %s", topic, at)
	}
	return f.withRemedy("search the consumers' logs for OFFSET_OUT_OF_RANGE; with auto.offset.reset=latest, " +
		"that consumer also skipped the retained records")
}

func describeAtRisk(partitions []PartitionOffsets) Finding {
	p := partitions[0]
	f := fault(RecordsAtRisk, "retention will soon delete uncommitted records in %s", List(partitions))
	if p.Retention.Used < 1 {
		f = f.withEvidence("the backlog of %s has reached %.0f%% of %s", p, 100*p.Retention.Used, p.Retention.Limit)
	} else {
		f = f.withEvidence("the backlog of %s exceeds %s, so the next retention check can delete its first records",
			p, p.Retention.Limit)
	}
	return f.withRemedy("%s   # to gain time",
		shell.Command("troupe topic alter", p.Topic, "--set "+p.Retention.Limit+"=MORE"))
}
