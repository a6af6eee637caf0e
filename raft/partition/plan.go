package partition

// RetentionStartOffset returns the log start offset required by the retention policy, between Start
// and the high watermark. Like Kafka, it deletes the oldest segments while they are older than
// retention.ms or at least retention.bytes would remain.
//
// While the oldest records are only in the bucket, TierPlan.RetentionStartOffset applies instead.
func (p *Partition) RetentionStartOffset(policy Policy, now int64) int64 {
	return p.RetentionStartOffsetWith(policy, now, ExpiryRange{})
}

// RetentionStartOffsetWith is like RetentionStartOffset, but also uses the result of a search that
// PlanExpirySearch requested. The policy may have changed since then, so the result is checked
// against it again. A mirror's retention limits also apply to the result.
func (p *Partition) RetentionStartOffsetWith(policy Policy, now int64, expired ExpiryRange) int64 {
	if p.LocalStart() > p.start {
		return p.start
	}
	if !policy.Delete {
		return p.start
	}

	// A compaction since the plan may have created a batch whose age the search could not see.
	if expired.From < p.untimedEnd {
		expired = ExpiryRange{}
	}

	return max(p.start, p.imports.limitRetention(policy, func(policy Policy) int64 {
		to := p.expiredOffset(policy.RetentionMS, policy.RetentionBytes, now, p.next)
		return expired.extend(to, now, policy.RetentionMS)
	}))
}

// RetentionPreview describes what a policy would delete from a partition.
type RetentionPreview struct {
	Start, End int64 // log start offset and high watermark
	NewStart   int64 // see RetentionStartOffsetWith
	Search     ExpiryRange
	SearchDue  bool // see PlanExpirySearch
	Remote     TierPlan
	// MaxLocalStart bounds NewStart for the time when no record is only in the bucket any more.
	MaxLocalStart int64
}

// PreviewRetention evaluates a policy with the rules of a retention check.
func (p *Partition) PreviewRetention(policy Policy, now int64, expired ExpiryRange) RetentionPreview {
	preview := RetentionPreview{
		Start:         p.start,
		End:           p.next,
		NewStart:      p.RetentionStartOffsetWith(policy, now, expired),
		Remote:        p.PlanTiering(TierPolicy{}, now),
		MaxLocalStart: p.LocalStart(),
	}
	preview.Search, preview.SearchDue = p.PlanExpirySearch(policy, now)
	if !policy.Delete {
		return preview
	}

	// A search can delete a part of the next segment.
	preview.MaxLocalStart = p.expiredOffset(policy.RetentionMS, policy.RetentionBytes, now, p.next)
	rest := p.segmentsFrom(preview.MaxLocalStart)
	if len(rest) > 0 && isOlderThan(rest[0].first, now, policy.RetentionMS) {
		preview.MaxLocalStart = rest[0].next
	}
	return preview
}

// expiredOffset returns the end of the oldest local segments that exceed the age or size limit and
// end at or before offset upto. It returns the local start if no segment qualifies.
func (p *Partition) expiredOffset(ms, bytes, now, upto int64) int64 {
	to := p.LocalStart()
	for _, m := range p.segments.closed {
		if m.next > upto {
			return to
		}
		if !isOlderThan(m.largest, now, ms) && !p.exceedsRetentionBytes(m, bytes) {
			return to
		}
		to = max(to, m.next)
	}

	includesActive := p.next <= upto && p.segments.activeBytes > 0
	if includesActive && isOlderThan(p.segments.activeTimes.largest, now, ms) {
		return p.next // Kafka also rolls and deletes an expired active segment
	}
	return to
}

// exceedsRetentionBytes reports whether at least bytes remain after segment m. A negative limit
// means unlimited.
func (p *Partition) exceedsRetentionBytes(m segment, bytes int64) bool {
	if bytes < 0 {
		return false
	}

	remaining := p.bytesAfter(m)
	if i := p.compaction.FindEntry(m.next); i >= 0 && p.compaction.Retained[i].Base < m.next {
		remaining -= p.compaction.Retained[i].Bytes // All records of this entry may precede m.next.
	}
	return remaining >= bytes
}

// bytesAfter returns the size of the batches stored after segment m. If m ends within a retained
// entry, the result includes that whole entry.
func (p *Partition) bytesAfter(m segment) int64 {
	return p.compaction.retainedBytesFrom(m.next) + p.segments.bytes - max(m.bytes, p.compaction.originalBytes)
}

// CompactionPlan describes one log compaction.
type CompactionPlan struct {
	Start       int64 // log start offset
	Dirty       int64 // first offset not yet compacted
	Upto        int64 // end offset, exclusive
	Tombstones  int64 // tombstones below this offset are removed
	Time        int64 // planning time, Unix ms
	Bytes       int64 // input size, which bounds the output size
	AbortedFrom int64 // below this offset, aborts must be found by scanning
	Keys        int   // maximum keys in memory; 0 is unlimited

	index         uint64 // last entry with records below Upto
	originalBytes int64
	aborted       []Aborted // superset of the tracked aborts below Upto
}

// PlanCompaction returns the next compaction, or false if none is due. As in Kafka, compaction is
// due if the dirty ratio exceeds min.cleanable.dirty.ratio, dirty records are older than
// max.compaction.lag.ms, or tombstones have expired. It excludes records newer than
// min.compaction.lag.ms, records that have reached neither segment.bytes nor segment.ms, and offsets
// from the last stable offset onward. Tombstones alone trigger it only when all have expired, so an
// idle log is compacted only once for them.
//
// Each compaction rewrites all retained records. To bound write amplification, it covers more dirty
// than clean bytes if available, regardless of the key count.
func (p *Partition) PlanCompaction(policy Policy, now int64) (CompactionPlan, bool) {
	c := CompactionPlan{
		Start:         p.start,
		Dirty:         max(p.compaction.Upto, p.start),
		Upto:          p.compaction.Upto,
		Time:          now,
		Tombstones:    p.compaction.tombstoneHorizon(now, policy.TombstoneMS),
		Bytes:         p.compaction.retainedBytesFrom(p.start),
		index:         p.compaction.Index,
		originalBytes: p.compaction.originalBytes,
		aborted:       p.transactions.aborted,
		Keys:          p.limits.Keys,
	}

	if !policy.Compact || len(p.remote.Manifest) > 0 { // Remote segments would retain removed keys.
		return c, false
	}
	if p.imports.ReadOnly() && p.imports.Cursor.VerifyTo > 0 {
		return c, false
	}

	tombstonesDue := p.compaction.tombstones > 0 && c.Tombstones == p.compaction.Upto
	end, first, ok := p.findCompactionEnd(policy, now)
	if !ok {
		return c, tombstonesDue
	}

	clean := c.Bytes
	dirty := end.bytes - p.compaction.originalBytes
	if !policy.exceedsDirtyRatio(clean, dirty) && !isOlderThan(first, now, policy.MaxLagMS) {
		return c, tombstonesDue
	}

	c.Upto = end.next
	c.Bytes = clean + dirty
	c.index = end.index
	c.originalBytes = end.bytes
	c.AbortedFrom = p.transactions.abortedFrom
	return c, true
}

// findCompactionEnd returns the last segment to compact and the first timestamp of the dirty range.
// ok is false if no dirty segment is eligible.
func (p *Partition) findCompactionEnd(policy Policy, now int64) (end segment, first int64, ok bool) {
	stable := p.LastStable()
	clean := p.compaction.retainedBytesFrom(p.start)

	// enough reports whether the plan is large enough without the segment ending at next.
	enough := func(next int64) bool {
		if !ok {
			return false
		}
		offsets := next - max(p.compaction.Upto, p.start)
		dirty := end.bytes - p.compaction.originalBytes
		return offsets > int64(p.limits.Keys) && dirty > clean && policy.exceedsDirtyRatio(clean, dirty)
	}

	for _, m := range p.rolledSegments(policy, now) {
		isTooRecent := policy.MinLagMS > 0 && !isOlderThan(m.largest, now, policy.MinLagMS)
		if m.next > stable || isTooRecent || enough(m.next) {
			break
		}

		if !ok {
			first = m.first
		}
		end = m
		ok = true
	}
	return end, first, ok
}

// rolledSegments returns the dirty segments that precede the segment that Kafka would still be
// appending to. The segment index is much finer than Kafka's log, so this groups the dirty range by
// Kafka's roll conditions: segment.bytes, segment.ms and max.compaction.lag.ms. As in Kafka,
// segment.ms compares record timestamps with each other, because they can be far in the past.
//
// Treating every closed index segment as rolled would compact updates almost immediately. A
// consumer with a short lag would then miss updates that Kafka still delivers.
func (p *Partition) rolledSegments(policy Policy, now int64) []segment {
	dirty := p.segmentsFrom(p.compaction.Upto)
	maxAge := min(policy.SegmentMS, policy.MaxLagMS)

	// Kafka's active segment begins with dirty[active], at cumulative size begin.
	active := 0
	begin := max(p.compaction.originalBytes, p.segments.bytes-p.Bytes())
	for i, m := range dirty {
		if isOlderThan(dirty[active].first, m.first, maxAge) {
			active = i
			begin = dirty[i-1].bytes
		}
		if m.bytes-begin >= policy.SegmentBytes {
			active = i + 1
			begin = m.bytes
		}
	}

	if active == len(dirty) {
		return dirty
	}

	first := dirty[active].first
	latest := dirty[len(dirty)-1].largest
	if isOlderThan(first, latest, maxAge) || isOlderThan(first, now, policy.MaxLagMS) {
		return dirty
	}
	return dirty[:active]
}
