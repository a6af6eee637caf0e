package partition

import "testing"

// history is a log of which only the marks are there: entry i ends at offset i.
type history struct {
	segmentIndex
	end int64
}

func (h *history) write(entries, bytes int) {
	for range entries {
		h.end++
		h.addEntry(uint64(h.end), h.end, bytes, segmentTimes{})
	}
}

// keep trims the log as retention.bytes does: whole stretches go.
func (h *history) keep(bytes int64) {
	to := int64(0)
	for _, at := range h.closed {
		if h.bytes-at.bytes < bytes {
			break
		}
		to = at.next
	}
	h.trim(to, uint64(h.end), to == h.end, 0)
}

// widest is the largest stretch behind the first, and how much the log has in all.
func (h *history) widest() (gap, all int64) {
	for i := range h.closed[1:] {
		gap = max(gap, h.closed[i+1].bytes-h.closed[i].bytes)
	}
	return gap, h.bytes - h.closed[0].bytes
}

// Retention deletes whole stretches: a log that has become smaller, by a little or by much, is
// still made of many.
func TestStretchesAreASmallPartOfTheLog(t *testing.T) {
	small := func(t *testing.T, h *history) {
		t.Helper()
		if gap, all := h.widest(); gap > all/50 {
			t.Errorf("a stretch has %d MiB of a log of %d MiB, which has %d", gap>>20, all>>20, len(h.closed))
		}
	}
	t.Run("a third goes, and small entries come", func(t *testing.T) {
		h := &history{segmentIndex: segmentIndex{targetBytes: 1 << 29}}
		h.write(140, 1<<29)
		h.trim(40, 0, false, 0)
		h.write(20_000, 64<<10)
		small(t, h)
	})
	t.Run("its size goes up and down", func(t *testing.T) {
		h := &history{segmentIndex: segmentIndex{targetBytes: minSegmentBytes}}
		for _, size := range []int64{20 << 30, 17 << 30, 14 << 30, 11 << 30, 8 << 30, 4 << 30, 6 << 30, 5 << 30, 1 << 30, 30 << 30} {
			for range 3 * size >> 26 {
				h.write(64, 1<<20)
				h.keep(size)
			}
			small(t, h)
		}
	})
}
