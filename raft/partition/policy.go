package partition

import (
	"math"
	"slices"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Policy contains a topic's retention and log compaction settings. Durations are in milliseconds. A
// negative limit is disabled.
type Policy struct {
	Delete, Compact bool

	RetentionMS, RetentionBytes int64
	// SegmentMS and SegmentBytes are Kafka's roll thresholds. Records become eligible for
	// compaction when they reach either.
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

// withExtraSegment returns the policy with its retention limits raised by one of Kafka's segments.
func (p Policy) withExtraSegment() Policy {
	if p.RetentionMS >= 0 {
		p.RetentionMS += min(p.SegmentMS, math.MaxInt64-p.RetentionMS)
	}
	if p.RetentionBytes >= 0 {
		p.RetentionBytes += min(p.SegmentBytes, math.MaxInt64-p.RetentionBytes)
	}
	return p
}

// exceedsDirtyRatio reports whether the fraction of uncompacted bytes exceeds DirtyRatio.
func (p Policy) exceedsDirtyRatio(clean, dirty int64) bool {
	return float64(dirty) > p.DirtyRatio*float64(clean+dirty)
}

// isOlderThan reports whether time is more than ms before now. It is false for a missing timestamp
// or a negative limit.
func isOlderThan(time, now, ms int64) bool { return time >= 0 && ms >= 0 && now-time > ms }
