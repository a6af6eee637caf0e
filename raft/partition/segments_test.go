package partition

import "testing"

// segmentModel is a segmentIndex without data, in which entry i ends at offset i.
type segmentModel struct {
	segmentIndex
	end int64
}

func (m *segmentModel) write(entries, bytes int) {
	for range entries {
		m.end++
		m.addEntry(uint64(m.end), m.end-1, m.end, bytes, segmentTimes{})
		m.limitDirtySegments(0)
	}
}

// retainBytes deletes whole segments, as retention.bytes does.
func (m *segmentModel) retainBytes(bytes int64) {
	to := int64(0)
	for _, at := range m.closed {
		if m.bytes-at.bytes < bytes {
			break
		}
		to = at.next
	}
	m.trim(to, uint64(m.end), to == m.end, 0)
}

// largestSegment returns the largest segment size and the log size, both excluding the first
// segment.
func (m *segmentModel) largestSegment() (gap, all int64) {
	for i := range m.closed[1:] {
		gap = max(gap, m.closed[i+1].bytes-m.closed[i].bytes)
	}
	return gap, m.bytes - m.closed[0].bytes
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
