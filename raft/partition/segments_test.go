package partition

import "testing"

// segmentModel is a segmentIndex without data, in which entry i ends at offset i.
type segmentModel struct {
	segmentIndex
	end int64
}

func (h *segmentModel) write(entries, bytes int) {
	for range entries {
		h.end++
		h.addEntry(uint64(h.end), h.end, bytes, segmentTimes{})
	}
}

// retainBytes deletes whole segments, as retention.bytes does.
func (h *segmentModel) retainBytes(bytes int64) {
	to := int64(0)
	for _, at := range h.closed {
		if h.bytes-at.bytes < bytes {
			break
		}
		to = at.next
	}
	h.trim(to, uint64(h.end), to == h.end, 0)
}

// largestSegment returns the largest segment size and the log size, both excluding the first
// segment.
func (h *segmentModel) largestSegment() (gap, all int64) {
	for i := range h.closed[1:] {
		gap = max(gap, h.closed[i+1].bytes-h.closed[i].bytes)
	}
	return gap, h.bytes - h.closed[0].bytes
}

// Retention deletes whole segments, so a log must still have many segments after it shrinks.
func TestSegmentsStaySmallRelativeToLog(t *testing.T) {
	checkSizes := func(t *testing.T, h *segmentModel) {
		t.Helper()
		if gap, all := h.largestSegment(); gap > all/50 {
			t.Errorf("got a %d MiB segment in a %d MiB log of %d segments, want at most 1/50 of the log",
				gap>>20, all>>20, len(h.closed))
		}
	}
	t.Run("small entries after a trim", func(t *testing.T) {
		h := &segmentModel{segmentIndex: segmentIndex{targetBytes: 1 << 29}}
		h.write(140, 1<<29)
		h.trim(40, 0, false, 0)
		h.write(20_000, 64<<10)
		checkSizes(t, h)
	})
	t.Run("fluctuating size", func(t *testing.T) {
		h := &segmentModel{segmentIndex: segmentIndex{targetBytes: minSegmentBytes}}
		for _, size := range []int64{
			20 << 30, 17 << 30, 14 << 30, 11 << 30, 8 << 30, 4 << 30, 6 << 30, 5 << 30, 1 << 30, 30 << 30,
		} {
			for range 3 * size >> 26 {
				h.write(64, 1<<20)
				h.retainBytes(size)
			}
			checkSizes(t, h)
		}
	})
}
