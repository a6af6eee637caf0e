package partition

import (
	"slices"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Policy is what a topic's settings say about its old records. Times are in ms; what does not count
// is negative.
type Policy struct {
	Delete, Compact bool

	RetentionMS, RetentionBytes int64
	// SegmentMS and SegmentBytes tell when the end of the log, which is neither deleted by size nor
	// cleaned, becomes old: what Kafka begins another segment for.
	SegmentMS, SegmentBytes int64
	MinLagMS, MaxLagMS      int64
	TombstoneMS             int64
	DirtyRatio              float64
}

// PolicyOf builds a policy from a topic's effective settings.
func PolicyOf(setting func(name string) configdef.Value) Policy {
	cleanup := setting("cleanup.policy").List()
	return Policy{
		Delete:         slices.Contains(cleanup, "delete"),
		Compact:        slices.Contains(cleanup, "compact"),
		RetentionMS:    setting("retention.ms").Int(),
		RetentionBytes: setting("retention.bytes").Int(),
		SegmentMS:      setting("segment.ms").Int(),
		SegmentBytes:   setting("segment.bytes").Int(),
		MinLagMS:       setting("min.compaction.lag.ms").Int(),
		MaxLagMS:       setting("max.compaction.lag.ms").Int(),
		TombstoneMS:    setting("delete.retention.ms").Int(),
		DirtyRatio:     setting("min.cleanable.dirty.ratio").Float(),
	}
}

// dirty reports whether so many bytes that were not cleaned are a reason to clean.
func (p Policy) dirty(clean, dirty int64) bool {
	return float64(dirty) > p.DirtyRatio*float64(clean+dirty)
}

// older reports whether a time lies more than ms before now. Records without a timestamp have no
// age.
func older(time, now, ms int64) bool { return time >= 0 && ms >= 0 && now-time > ms }
