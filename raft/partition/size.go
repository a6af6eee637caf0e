package partition

// Bytes returns the size of the partition's local batches after retention and compaction. It is
// exact until the log is trimmed, and then accurate to about one segment.
func (p *Partition) Bytes() int64 {
	switch {
	case p.LocalStart() <= p.compaction.Upto: // no uncompacted record was trimmed
		return p.bytesAfter(segment{next: p.LocalStart()})
	case len(p.segments.closed) == 0:
		return p.segments.activeBytes
	}
	return p.estimateFirstSegmentBytes() + p.bytesAfter(p.segments.closed[0])
}

// estimateFirstSegmentBytes estimates the size of the oldest closed segment of a trimmed log. The
// exact size is unknown, because a segment stores only the cumulative size at its end. The estimate
// is the size of the next closed segment if one exists, and otherwise uses the average record size.
func (p *Partition) estimateFirstSegmentBytes() int64 {
	first := p.segments.closed[0]
	if len(p.segments.closed) > 1 {
		return min(first.bytes, p.segments.closed[1].bytes-first.bytes)
	}

	retainedFraction := float64(first.next-p.LocalStart()) / float64(first.next)
	return min(int64(retainedFraction*float64(first.bytes)), p.segments.targetBytes+int64(p.limits.EntryBytes))
}

// Written returns the total batch bytes ever committed.
func (p *Partition) Written() int64 { return p.segments.bytes }
