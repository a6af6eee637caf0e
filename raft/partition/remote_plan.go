package partition

import (
	"cmp"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/remotelog"
)

// TierPolicy contains a topic's tiered storage settings, with inherited values resolved. A negative
// limit is disabled.
type TierPolicy struct {
	Enabled, CopyDisabled, DeleteOnDisable bool

	LocalMS, LocalBytes int64 // local retention
	LagMS, LagBytes     int64 // records are uploaded only after they exceed one of these limits
	SegmentMS           int64 // maximum time span of an uploaded segment
}

// TierPolicyOf builds a policy from a topic's effective settings.
func TierPolicyOf(setting func(name string) configdef.Value) TierPolicy {
	inherit := func(name string, unset, inherited int64) int64 {
		if n := setting(name).Int(); n != unset {
			return n
		}
		return inherited
	}

	t := TierPolicy{
		Enabled:         setting("remote.storage.enable").Bool(),
		CopyDisabled:    setting("remote.log.copy.disable").Bool(),
		DeleteOnDisable: setting("remote.log.delete.on.disable").Bool(),
		LocalMS:         inherit("local.retention.ms", -2, setting("retention.ms").Int()),
		LocalBytes:      inherit("local.retention.bytes", -2, setting("retention.bytes").Int()),
		SegmentMS:       setting("segment.ms").Int(),
	}

	t.LagMS = inherit("remote.copy.lag.ms", -1, t.LocalMS)
	t.LagBytes = inherit("remote.copy.lag.bytes", -1, t.LocalBytes)
	return t
}

// Uploads reports whether records move to the bucket.
func (t TierPolicy) Uploads() bool { return t.Enabled && !t.CopyDisabled }

// DeletesRemoteLog reports whether the settings request the deletion of the remote records.
func (t TierPolicy) DeletesRemoteLog() bool { return !t.Enabled && t.DeleteOnDisable }

func (t TierPolicy) delaysUploads() bool {
	return t.LagMS != 0 && t.LagBytes != 0 && max(t.LagMS, t.LagBytes) > 0
}

// TierPlan describes the tiered storage work of a partition. Sizes are accurate to 2% of the
// local log.
type TierPlan struct {
	Manifest             remotelog.Manifest
	LogStart, LocalStart int64
	Cleared              int64 // see RemoteState
	// The offsets [UploadFrom, UploadTo) are eligible for upload. They contain UploadBytes.
	UploadFrom, UploadTo, UploadBytes int64
	// SegmentEnd is the offset at which segment.ms ends the next upload, or UploadTo if that is lower.
	SegmentEnd int64
	// Overdue is set if local retention is waiting for an upload.
	Overdue bool
	// PendingBytes is a lower bound on the size of the records from UploadFrom onward.
	PendingBytes int64
	// TrimLocalTo is the local start offset that local retention and the committed uploads allow.
	TrimLocalTo int64

	imports ImportState
}

// PlanTiering evaluates t at the time now, in Unix milliseconds.
func (p *Partition) PlanTiering(t TierPolicy, now int64) TierPlan {
	from := max(p.remote.Manifest.End(), p.start)
	plan := TierPlan{
		Manifest:     p.remote.Manifest,
		LogStart:     p.start,
		LocalStart:   p.LocalStart(),
		Cleared:      p.remote.Cleared,
		UploadFrom:   from,
		UploadTo:     from,
		SegmentEnd:   from,
		PendingBytes: p.minBytesFrom(from),
		TrimLocalTo:  p.LocalStart(),
		imports:      p.imports,
	}
	if !t.Uploads() {
		return plan
	}

	plan.UploadTo = p.LastStable()
	if t.delaysUploads() {
		plan.UploadTo = max(from, p.agedOffset(t.LagMS, t.LagBytes, now, plan.UploadTo, true))
	}
	plan.SegmentEnd = min(plan.UploadTo, p.spanEnd(from, t.SegmentMS))
	plan.UploadBytes = plan.PendingBytes - p.minBytesFrom(plan.UploadTo)

	plan.Overdue = p.agedOffset(t.LocalMS, t.LocalBytes, now, p.next, false) > from
	plan.TrimLocalTo = p.agedOffset(t.LocalMS, t.LocalBytes, now, from, false)
	for _, r := range plan.Manifest.From(plan.TrimLocalTo) {
		// Records are at least as old as their upload, whatever their timestamps are (KAFKA-20609).
		if r.MaxTimestamp > r.Created && r.Created > 0 && isOlderThan(r.Created, now, t.LocalMS) {
			plan.TrimLocalTo = r.End
		}
	}
	return plan
}

// spanEnd returns the end of the consecutive segments that are at most ms newer than the segment
// containing offset from. A remote segment expires as a whole, so its span delays retention.
func (p *Partition) spanEnd(from, ms int64) int64 {
	segments := p.segmentsFrom(from)
	for i := 1; i < len(segments); i++ {
		if isOlderThan(segments[0].largest, segments[i].largest, ms) {
			return segments[i-1].next
		}
	}
	return p.next
}

// agedOffset is like expiredOffset for the limits that move records without deleting them. A segment
// with a future timestamp has an unknown age. It exceeds the age limit if a later segment does, or
// if futureIsOld is set.
func (p *Partition) agedOffset(ms, bytes, now, upto int64, futureIsOld bool) int64 {
	isOld := func(t segmentTimes) bool {
		isFuture := ms >= 0 && t.largest > now
		return isOlderThan(t.largest, now, ms) || (futureIsOld && isFuture)
	}

	to := p.LocalStart()
	for _, m := range p.segments.closed {
		switch {
		case m.next > upto:
			return to
		case isOld(m.segmentTimes) || p.exceedsRetentionBytes(m, bytes):
			to = max(to, m.next)
		case m.largest <= now:
			return to
		}
	}

	if p.next <= upto && p.segments.activeBytes > 0 && isOld(p.segments.activeTimes) {
		return p.next
	}
	return to
}

// minBytesFrom returns the size of the segments that follow the segment containing offset-1.
func (p *Partition) minBytesFrom(offset int64) int64 {
	for _, m := range p.segments.closed {
		if m.next >= offset {
			return p.bytesAfter(m)
		}
	}
	return 0
}

// RetentionStartOffset returns the log start offset that the retention policy requires, considering
// only the remote segments. It loads the manifest pages that lead to expired segments and to the
// first retained segment.
func (t TierPlan) RetentionStartOffset(policy Policy, now int64, load remotelog.PageLoader) (int64, error) {
	var err error
	start := t.imports.limitRetention(policy, func(policy Policy) int64 {
		to, failure := t.expiredOffset(policy, now, load)
		err = cmp.Or(err, failure)
		return to
	})
	return max(start, t.LogStart), err
}

func (t TierPlan) expiredOffset(policy Policy, now int64, load remotelog.PageLoader) (int64, error) {
	start := t.LogStart
	isUnlimited := policy.RetentionMS < 0 && policy.RetentionBytes < 0
	if !policy.Delete || isUnlimited {
		return start, nil
	}

	remaining := t.Manifest.Bytes() + t.PendingBytes
	loadRetained := func(page remotelog.Ref) (remotelog.Manifest, error) {
		children, err := load(page)
		remaining -= children.Bytes() - children.From(t.LogStart).Bytes()
		return children, err
	}

	err := t.Manifest.Walk(t.LogStart, loadRetained, func(r remotelog.Ref) bool {
		newest := r.MaxTimestamp
		if newest < 0 {
			newest = r.Created
		}

		remaining -= r.Bytes
		exceedsSize := policy.RetentionBytes >= 0 && remaining >= policy.RetentionBytes
		expired := isOlderThan(newest, now, policy.RetentionMS) || exceedsSize
		if expired {
			start = r.End
		}
		return expired
	})
	return start, err
}
