package partition

import "github.com/troupe-mq/troupe/protocol/batch"

// ExpiryRange is the offset range [From, To) with a retention cutoff. In a search plan, the range contains the first
// unexpired batch. In a search result, all batches of the range are older than the cutoff.
type ExpiryRange struct {
	From, To int64
	Cutoff   int64 // oldest timestamp to retain, Unix ms
}

// PlanExpirySearch returns the range that the caller should search for expired batches, or false if the segment index
// is sufficient. A search is due if the oldest retained segment is partly expired and may be larger than Kafka's
// segments. A timestamp search skips batches without timestamps, so none is due while the log has such batches.
func (p *Partition) PlanExpirySearch(policy Policy, now int64) (ExpiryRange, bool) {
	from := p.RetentionStartOffset(policy, now)
	i := p.segments.countBelow(from)
	isSearchable := p.LocalStart() <= p.start && from >= p.untimedEnd
	if !policy.Delete || !isSearchable || i == len(p.segments.closed) {
		return ExpiryRange{}, false
	}

	oldest := p.segments.closed[i]
	isPartlyExpired := isOlderThan(oldest.first, now, policy.RetentionMS) &&
		!isOlderThan(oldest.largest, now, policy.RetentionMS)
	if !isPartlyExpired {
		return ExpiryRange{}, false
	}

	// The size of the oldest segment is unknown, so this uses the upper bound of selectMerge.
	maxBytes := max(p.segments.targetBytes, 4*p.Bytes()/(maxSegments-2))
	span := oldest.largest - oldest.first
	mayExceedKafkaSegment := span > policy.SegmentMS || maxBytes > policy.SegmentBytes
	due := span > maxActiveSpanMS && mayExceedKafkaSegment
	return ExpiryRange{From: from, To: oldest.next, Cutoff: now - policy.RetentionMS}, due
}

// isUntimed reports whether b has records, but none with a timestamp.
func isUntimed(b batch.Batch) bool { return b.MaxTimestamp() < 0 && b.Count() > 0 }

// trackUntimedBatches excludes the untimed batches of a KindRetained entry from expiry searches.
// Compaction creates such a batch if it removes all records with a timestamp from a mixed batch.
func (p *Partition) trackUntimedBatches(entry []byte) {
	for b, rest, ok := batch.Next(Payload(entry)); ok; b, rest, ok = batch.Next(rest) {
		if isUntimed(b) {
			p.untimedEnd = max(p.untimedEnd, b.NextOffset())
		}
	}
}

// extend returns the end of the search result r if r continues the expired offsets below to and is itself expired
// under the limit ms. Otherwise, it returns to.
func (r ExpiryRange) extend(to, now, ms int64) int64 {
	if r.From <= to && isOlderThan(r.Cutoff-1, now, ms) {
		return max(to, r.To)
	}
	return to
}
