package diagnosis

import (
	"time"

	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/protocol/shell"
)

// recentLoss is the time for which lost records remain a fault. It equals the alert's duration.
const recentLoss = time.Hour

// Retention is the evidence about the deletion of a partition's uncommitted records.
type Retention struct {
	Loss    lag.Loss
	Deleted int64   // result of lag.Partition.Deleted
	Used    float64 // result of lag.Partition.RetentionUsed
	Limit   string  // the setting to which Used refers
}

func (p PartitionOffsets) lost() int64 { return p.Retention.Loss.Offsets + p.Retention.Deleted }

// hasLostNeededRecords is false if the consumers may have started after all lost offsets.
func (p PartitionOffsets) hasLostNeededRecords() bool {
	return p.Retention.Loss.Time > 0 || (p.Committed >= 0 && p.Retention.Deleted > 0)
}

// isAtLoss reports whether the group has not committed since it lost records.
func (p PartitionOffsets) isAtLoss() bool {
	loss := p.Retention.Loss
	return (loss.Offsets > 0 && loss.Committed == p.Committed) || p.Retention.Deleted > 0
}

// maybeSkipped returns the number of retained offsets before the first commit after a loss.
func (p PartitionOffsets) maybeSkipped() int64 {
	loss := p.Retention.Loss
	return max(loss.ResumedAt-max(loss.CountedTo, p.Start), 0)
}

// diagnoseRetention reports records that the group has lost or is about to lose.
func (g Group) diagnoseRetention() (all []Finding) {
	if lost := filter(g.Partitions, func(p PartitionOffsets) bool { return p.lost() > 0 }); lost != nil {
		all = append(all, g.describeLoss(lost))
	}

	uncertain := filter(g.Partitions, func(p PartitionOffsets) bool { return p.Retention.Loss.Uncertain })
	if uncertain != nil {
		all = append(all, note(RecordsDeleted, "the group may have missed uncounted records in %s", List(uncertain)).
			withEvidence("offsets were deleted that its consumers may not have processed, so LOST is unknown or too low").
			withRemedy("check the consumers' logs for an offset reset, which can also skip retained records"))
	}

	atRisk := filter(g.Partitions, func(p PartitionOffsets) bool {
		return p.Retention.Used >= lag.RetentionWarning && p.Retention.Deleted == 0
	})
	if atRisk == nil {
		return all
	}

	p := atRisk[0]
	return append(all, fault(RecordsAtRisk, "retention will soon delete uncommitted records in %s", List(atRisk)).
		withEvidence("the backlog of %s has reached %.0f%% of %s", p, 100*p.Retention.Used, p.Retention.Limit).
		withRemedy("%s   # to gain time", shell.Command("troupe topic alter", p.Topic, "--set "+p.Retention.Limit+"=MORE")))
}

func (g Group) describeLoss(partitions []PartitionOffsets) Finding {
	var total, latestMS int64
	for _, p := range partitions {
		total += p.lost()
		latestMS = max(latestMS, p.Retention.Loss.Time)
	}

	f := fault(RecordsDeleted, "records in %s were deleted before the group committed them", List(partitions)).
		withEvidence("the group has lost %s in total", Count(total, "offset"))

	partitions = filter(partitions, PartitionOffsets.hasLostNeededRecords)
	if partitions == nil {
		f.Fault = false
		return f.withEvidence("it had no committed offset there, so consumers that start at the log end lost nothing")
	}

	behind := filter(partitions, PartitionOffsets.isAtLoss)
	if behind == nil {
		latest := time.UnixMilli(latestMS)
		f = f.withEvidence("it has resumed since the last loss, at %s", latest.UTC().Format(time.RFC3339))
		f.Fault = g.Time.Sub(latest) < recentLoss
	} else if p := behind[0]; p.Committed >= 0 {
		f = f.withEvidence("%s has committed offset %d and log start offset %d", p, p.Committed, p.Start)
	}

	// The retention comes before the reset, because it could delete the new offset too.
	f = g.withOffsetDeletion(f, partitions)
	if f.Fault {
		f = f.withRemedy("%s   # raise retention.ms or retention.bytes, whichever applies",
			shell.Command("troupe topic describe", partitions[0].Topic))
	}
	return g.withSkippedBacklog(g.withResetOfDeleted(f, behind), partitions)
}

// withSkippedBacklog adds the retained records that consumers may have skipped as they resumed.
// Commits do not reveal whether they read those records.
func (g Group) withSkippedBacklog(f Finding, partitions []PartitionOffsets) Finding {
	skipped := filter(partitions, func(p PartitionOffsets) bool { return p.maybeSkipped() > 0 })
	if skipped == nil {
		return f
	}

	var total int64
	for _, p := range skipped {
		total += p.maybeSkipped()
	}
	return f.withEvidence("with auto.offset.reset=latest, its consumers also skipped up to %s, still readable in %s",
		Count(total, "offset"), List(skipped)).
		withRemedy("%s   # with the consumers stopped, if they skipped these records; it repeats the later ones",
			g.resetCommand(skipped))
}
