package partition

import (
	"math"
	"slices"
	"sort"
)

// The index does not depend on the topic's settings, which can change at any time. It closes small
// segments and merges them only as their count requires (ADR 11).
const (
	// minSegmentBytes is the initial size at which a segment is closed. The size grows with the log.
	minSegmentBytes = 64 << 10
	// maxActiveSpanMS is the maximum time by which an entry in the active segment follows its first.
	maxActiveSpanMS = 1000
	// maxSegments limits the closed segments of the compacted range, and separately those after it.
	maxSegments = 256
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
		return segmentTimes{first: s.first, largest: -1}
	}
	return segmentTimes{first: s.first, largest: max(s.largest, next.largest)}
}

// mustRollBefore reports whether adding an entry would postpone the expiration of the active segment
// by more than maxActiveSpanMS. An entry without a timestamp would postpone it by an unknown time.
func (s segmentTimes) mustRollBefore(entry segmentTimes) bool {
	return s.largest >= 0 && (entry.largest < 0 || isOlderThan(s.first, entry.largest, maxActiveSpanMS))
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
//
// Retention, compaction and tiering need the age and size of each part of the log, but a partition
// has no segment files. This index replaces them, and must be bounded because every snapshot
// contains it. A segment is as old as its newest record, so its time span delays the age limits. If
// segments closed only by size, each append to a low-volume partition would renew the age of its
// oldest records. Closing them by segment.ms would need unbounded state. They therefore close
// early, by time and by size, and are merged where that delays expiration least (ADR 11).
type segmentIndex struct {
	closed           []segment
	targetBytes      int64        // size at which the active segment is closed
	bytes            int64        // cumulative batch bytes since the log was created
	activeBytes      int64        // size of the active segment
	activeTimes      segmentTimes // undefined if activeBytes is 0
	lastRecordsIndex uint64       // last KindRecords entry
	reclaimable      uint64       // highest index known to be deletable
}

// addEntry adds an applied KindRecords entry with the offsets [base, next) to the active segment. It
// closes segments by time span and by size. The caller must then call limitDirtySegments.
func (s *segmentIndex) addEntry(index uint64, base, next int64, bytes int, times segmentTimes) {
	if s.activeBytes > 0 && s.activeTimes.mustRollBefore(times) {
		s.roll(base)
	}

	s.lastRecordsIndex = index
	s.bytes += int64(bytes)
	if s.activeBytes == 0 {
		s.activeTimes = times
	} else {
		s.activeTimes = s.activeTimes.merge(times)
	}
	s.activeBytes += int64(bytes)

	if s.activeBytes >= s.targetBytes {
		s.roll(next)
	}
}

// roll closes the active segment at offset next.
func (s *segmentIndex) roll(next int64) {
	s.closed = append(s.closed, s.activeSegment(next))
	s.activeBytes = 0
}

// activeSegment returns the active segment as if it were closed at offset next.
func (s *segmentIndex) activeSegment(next int64) segment {
	return segment{index: s.lastRecordsIndex, next: next, bytes: s.bytes, segmentTimes: s.activeTimes}
}

// countBelow returns the number of closed segments whose records are all below offset.
func (s *segmentIndex) countBelow(offset int64) int {
	return sort.Search(len(s.closed), func(i int) bool { return s.closed[i].next > offset })
}

// limitDirtySegments enforces maxSegments after the compacted range, which ends at offset compactedTo.
// It raises the target size with the size of the log, so that bulk appends cause few merges.
func (s *segmentIndex) limitDirtySegments(compactedTo int64) {
	if len(s.closed) <= maxSegments {
		return
	}

	from := s.countBelow(compactedTo)
	s.mergeExcess(from, len(s.closed))

	if from >= len(s.closed) {
		return
	}
	averageBytes := (s.bytes - s.closed[from].bytes) / maxSegments
	if averageBytes >= 2*s.targetBytes {
		s.targetBytes *= 2
	}
}

// mergeExcess merges segments in closed[from:to] until at most maxSegments of them remain.
func (s *segmentIndex) mergeExcess(from, to int) {
	for ; to-from > maxSegments; to-- {
		i := from + selectMerge(s.closed[from:to])
		s.closed[i+1].segmentTimes = s.closed[i].merge(s.closed[i+1].segmentTimes)
		s.closed = slices.Delete(s.closed, i, i+1)
	}
}

// selectMerge returns the position of the segment to merge with its successor. Among the pairs of at
// most twice the average size, it selects the pair that delays expiration least, and then the
// smallest. At least half of the pairs qualify, so the result covers at most 4/(len(segments)-2) of
// both the bytes and the time span. The first segment is excluded, because its size is unknown.
func selectMerge(segments []segment) (position int) {
	last := len(segments) - 1
	maxBytes := 4 * (segments[last].bytes - segments[0].bytes) / int64(last-1)
	minDelay := int64(math.MaxInt64)
	minBytes := int64(math.MaxInt64)
	preceding := int64(0) // A segment cannot expire before the segments that precede it.

	for i := 1; i < last; i++ {
		previous := &segments[i-1]
		preceding = max(preceding, latestIfMissing(previous.largest))

		pair := segments[i].merge(segments[i+1].segmentTimes)
		earliest := max(preceding, latestIfMissing(pair.first))
		delay := max(0, latestIfMissing(pair.largest)-earliest)
		bytes := segments[i+1].bytes - previous.bytes

		isBetter := delay < minDelay || (delay == minDelay && bytes < minBytes)
		if bytes <= maxBytes && isBetter {
			position = i
			minDelay = delay
			minBytes = bytes
		}
	}
	return position
}

// latestIfMissing orders a missing timestamp after all others, because a future clock entry sets it.
func latestIfMissing(timestamp int64) int64 {
	if timestamp < 0 {
		return math.MaxInt64
	}
	return timestamp
}

// shrinkTargetSize halves the target size until the current log would have maxSegments/2 segments.
// A smaller size would cause repeated merging of the older segments. The first compactedBytes of
// the log are excluded, because that prefix has a separate limit and grows without bound.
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

// onCompacted records that compaction replaced the records below offset upto, ending at entry
// index. originalBytes is their cumulative size before compaction.
func (s *segmentIndex) onCompacted(upto int64, index uint64, originalBytes int64) {
	s.markReclaimable(index)
	if s.activeBytes > 0 && s.lastRecordsIndex == index { // The compaction included the active segment.
		s.roll(upto)
	}
	s.mergeExcess(0, s.countBelow(upto))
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

// segmentsFrom returns the segments that end after offset, including the active segment. The caller
// must not modify or retain the result.
func (p *Partition) segmentsFrom(offset int64) []segment {
	closed := p.segments.closed[p.segments.countBelow(offset):]
	if p.segments.activeBytes == 0 || p.next <= offset {
		return closed
	}
	return append(slices.Clip(closed), p.segments.activeSegment(p.next))
}

// Reclaimable returns the highest index up to which all entries are applied and either below Start
// or replaced by compaction, or 0. It is exact for a fully trimmed log and otherwise low by at most
// 2% of the log, until StageRelease corrects it. It never decreases.
func (p *Partition) Reclaimable() uint64 { return p.segments.reclaimable }

// LastRecords returns the index of the last applied KindRecords entry, or 0.
func (p *Partition) LastRecords() uint64 { return p.segments.lastRecordsIndex }
