package partition

import (
	"slices"
	"sort"
)

// Segments start at minSegmentBytes. When their count exceeds maxSegments, adjacent pairs are
// merged and the target size doubles. It halves again when the log shrinks. A partially trimmed
// segment is thus always a small fraction of the log.
const (
	minSegmentBytes = 64 << 10
	maxSegments     = 256
)

// segment is a logical range of entries ending at index, whose records are all below offset next.
// Like a Kafka segment, it is the unit of retention and log compaction, but it is not a file.
type segment struct {
	index uint64
	next  int64
	bytes int64 // cumulative batch bytes since the log was created
	segmentTimes
}

// segmentTimes contains a segment's timestamps in Unix milliseconds. A value is -1 if records lack
// timestamps, until the next clock entry replaces it. Kafka uses the segment file's modification
// time in this case.
type segmentTimes struct {
	first   int64 // max timestamp of the first entry
	largest int64 // max timestamp of all entries; -1 if any is missing
}

// merge returns the timestamps of s followed by next.
func (s segmentTimes) merge(next segmentTimes) segmentTimes {
	if s.largest < 0 || next.largest < 0 {
		return segmentTimes{s.first, -1}
	}
	return segmentTimes{s.first, max(s.largest, next.largest)}
}

// fillMissing replaces missing timestamps with the time of a later clock entry.
func (s *segmentTimes) fillMissing(time int64) {
	if s.first < 0 {
		s.first = time
	}
	if s.largest < 0 {
		s.largest = time
	}
}

// hasUntimedRecords reports whether any segment has a missing timestamp.
func (s *segmentIndex) hasUntimedRecords() bool {
	for i := range s.closed {
		if s.closed[i].first < 0 || s.closed[i].largest < 0 {
			return true
		}
	}
	return s.activeBytes > 0 && (s.activeTimes.first < 0 || s.activeTimes.largest < 0)
}

// fillMissingTimes sets all missing segment timestamps to time.
func (s *segmentIndex) fillMissingTimes(time int64) {
	for i := range s.closed {
		s.closed[i].fillMissing(time)
	}
	if s.activeBytes > 0 {
		s.activeTimes.fillMissing(time)
	}
}

// segmentIndex divides the log into ordered closed segments and one active segment.
type segmentIndex struct {
	closed           []segment
	targetBytes      int64        // size at which the active segment is closed
	bytes            int64        // cumulative batch bytes since the log was created
	activeBytes      int64        // size of the active segment
	activeTimes      segmentTimes // undefined if activeBytes is 0
	lastRecordsIndex uint64       // last KindRecords entry
	reclaimable      uint64       // highest index known to be deletable
}

// addEntry adds an applied KindRecords entry to the active segment and closes the segment if it is
// full.
func (s *segmentIndex) addEntry(index uint64, next int64, bytes int, times segmentTimes) {
	s.lastRecordsIndex = index
	s.bytes += int64(bytes)
	if s.activeBytes == 0 {
		s.activeTimes = times
	} else {
		s.activeTimes = s.activeTimes.merge(times)
	}
	if s.activeBytes += int64(bytes); s.activeBytes < s.targetBytes {
		return
	}
	s.closed = append(s.closed, s.activeSegment(next))
	s.activeBytes = 0
	if len(s.closed) > maxSegments {
		s.mergeAdjacentSegments()
	}
}

// activeSegment returns the active segment as if it were closed at offset next.
func (s *segmentIndex) activeSegment(next int64) segment {
	return segment{s.lastRecordsIndex, next, s.bytes, s.activeTimes}
}

// mergeAdjacentSegments merges adjacent segments and doubles the target size.
func (s *segmentIndex) mergeAdjacentSegments() {
	s.mergePairs(len(s.closed))
	s.targetBytes *= 2
}

// mergePairs merges adjacent pairs among the first n segments, preserving the end of segment n.
func (s *segmentIndex) mergePairs(n int) {
	retained := s.closed[:0]
	for i, at := range s.closed {
		if i < n && i%2 == n%2 {
			s.closed[i+1].segmentTimes = at.segmentTimes.merge(s.closed[i+1].segmentTimes)
			continue
		}
		retained = append(retained, at)
	}
	s.closed = retained
}

// shrinkTargetSize halves the target size until the current log would have maxSegments/2 segments.
// A smaller size would cause repeated merging of the older segments. The first compactedBytes of
// the log are excluded, because that prefix has few segments and grows without bound.
func (s *segmentIndex) shrinkTargetSize(compactedBytes int64) {
	begin := s.bytes - s.activeBytes
	if len(s.closed) > 0 {
		begin = s.closed[0].bytes
	}
	retained := s.bytes - max(begin, compactedBytes)
	for s.targetBytes > minSegmentBytes && retained/s.targetBytes < maxSegments/2 {
		s.targetBytes /= 2
	}
}

// maxCompactedSegments limits the segments in the compacted prefix, which grows without bound.
const maxCompactedSegments = 32

// onCompacted records that compaction replaced the records below offset upto, ending at entry
// index. originalBytes is their cumulative size before compaction.
func (s *segmentIndex) onCompacted(upto int64, index uint64, originalBytes int64) {
	s.markReclaimable(index)
	if s.activeBytes > 0 && s.lastRecordsIndex == index { // The compaction included the active segment.
		s.closed, s.activeBytes = append(s.closed, s.activeSegment(upto)), 0
	}
	n := sort.Search(len(s.closed), func(i int) bool { return s.closed[i].next > upto })
	for ; n > maxCompactedSegments; n = (n + 1) / 2 {
		s.mergePairs(n)
	}
	s.shrinkTargetSize(originalBytes)
}

// trim discards the segments below the new start offset. If toEnd is set, the log is empty and all
// entries up to end are reclaimable. originalBytes is the value from the last compaction.
func (s *segmentIndex) trim(start int64, end uint64, toEnd bool, originalBytes int64) {
	n := 0
	for n < len(s.closed) && s.closed[n].next <= start {
		s.markReclaimable(s.closed[n].index)
		n++
	}
	s.closed = slices.Delete(s.closed, 0, n)
	if toEnd {
		s.markReclaimable(end)
		s.activeBytes = 0
	}
	s.shrinkTargetSize(originalBytes)
}

// markReclaimable records that entries up to index may be deleted.
func (s *segmentIndex) markReclaimable(index uint64) { s.reclaimable = max(s.reclaimable, index) }

// Reclaimable returns the highest index up to which all entries are applied and either below Start
// or replaced by compaction, or 0. It is exact for a fully trimmed log and otherwise low by at most
// about 1% of the log, until StageRelease corrects it. It never decreases.
func (p *Partition) Reclaimable() uint64 { return p.segments.reclaimable }

// LastRecords returns the index of the last applied KindRecords entry, or 0.
func (p *Partition) LastRecords() uint64 { return p.segments.lastRecordsIndex }
