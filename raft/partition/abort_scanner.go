package partition

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// AbortScanner reconstructs aborted transactions from log batches below Partition.AbortedFrom. The
// zero value is ready to use.
type AbortScanner struct {
	open    map[int64]int64 // first offset of each producer's unresolved transaction
	aborted []Aborted
}

// AddBatch processes the next batch of the range of interest, in offset order.
func (t *AbortScanner) AddBatch(b batch.Batch) {
	if !b.Transactional() || b.Control() {
		t.AddTrailingBatch(b)
		return
	}
	if t.open == nil {
		t.open = make(map[int64]int64)
	}
	if _, known := t.open[b.ProducerID()]; !known {
		t.open[b.ProducerID()] = b.BaseOffset()
	}
}

// AddTrailingBatch processes a batch after the range of interest. Only markers have an effect.
func (t *AbortScanner) AddTrailingBatch(b batch.Batch) {
	m, ok := b.Marker()
	if !ok {
		return
	}
	first, open := t.open[m.ProducerID]
	if delete(t.open, m.ProducerID); open && !m.Commit {
		t.aborted = append(t.aborted, Aborted{m.ProducerID, first, b.BaseOffset(), 0})
	}
}

// HasOpen reports whether any scanned transaction still lacks a marker.
func (t *AbortScanner) HasOpen() bool { return len(t.open) > 0 }

// Aborted returns the aborted transactions sorted by marker offset. Transactions whose marker was
// not scanned are resolved from tracked.
func (t *AbortScanner) Aborted(tracked []Aborted) []Aborted {
	for _, a := range tracked {
		if len(t.open) == 0 {
			break
		}
		if first, open := t.open[a.ProducerID]; open && a.Last > first {
			if delete(t.open, a.ProducerID); a.First <= first {
				t.aborted = append(t.aborted, a)
			}
		}
	}
	slices.SortFunc(t.aborted, func(a, b Aborted) int { return cmp.Compare(a.Last, b.Last) })
	return t.aborted
}
