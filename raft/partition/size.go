package partition

import "sort"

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

// BytesAfter estimates the size of the batches in the applied entries after index, which a replica
// whose log ends there lacks. It includes the output of the last compaction, and excludes records
// that were trimmed or moved to the object store. It is accurate to about one segment. logStart is
// the index that precedes the Raft log, which is not 0 even in a new partition.
func (p *Partition) BytesAfter(index, logStart uint64) int64 {
	index = max(index, logStart)
	bytes := p.segments.bytes - p.writtenThrough(index, logStart)
	for _, e := range p.compaction.Retained {
		if e.Index > index {
			bytes += e.Bytes
		}
	}
	return bytes
}

// writtenThrough estimates the value that Written had at index, or at the oldest segment if that is
// later. It assumes that the entries within a segment have equal sizes.
func (p *Partition) writtenThrough(index, logStart uint64) int64 {
	s := &p.segments
	if index >= s.lastRecordsIndex {
		return s.bytes
	}

	i := sort.Search(len(s.closed), func(i int) bool { return s.closed[i].index > index })
	end := s.activeSegment(p.next)
	if i < len(s.closed) {
		end = s.closed[i]
	}

	var start segment
	switch {
	case i > 0:
		start = s.closed[i-1]
	case len(s.closed) == 0:
		start.bytes = s.bytes - s.activeBytes
	case p.LocalStart() > 0:
		start.bytes = end.bytes - p.estimateFirstSegmentBytes()
	}

	// The records of the first live segment begin after the reclaimable entries.
	if unused := max(s.reclaimable, logStart); unused < end.index {
		start.index = max(start.index, unused)
	}
	if index <= start.index {
		return start.bytes
	}

	fraction := float64(index-start.index) / float64(end.index-start.index)
	return start.bytes + int64(fraction*float64(end.bytes-start.bytes))
}
