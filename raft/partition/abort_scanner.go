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
func (s *AbortScanner) AddBatch(b batch.Batch) {
	if !b.Transactional() || b.Control() {
		s.AddTrailingBatch(b)
		return
	}

	if s.open == nil {
		s.open = make(map[int64]int64)
	}
	if _, known := s.open[b.ProducerID()]; !known {
		s.open[b.ProducerID()] = b.BaseOffset()
	}
}

// AddTrailingBatch processes a batch after the range of interest. Only markers have an effect.
func (s *AbortScanner) AddTrailingBatch(b batch.Batch) {
	m, ok := b.Marker()
	if !ok {
		return
	}

	first, open := s.open[m.ProducerID]
	delete(s.open, m.ProducerID)
	if open && !m.Commit {
		s.aborted = append(s.aborted, Aborted{ProducerID: m.ProducerID, First: first, Last: b.BaseOffset()})
	}
}

// HasOpen reports whether any scanned transaction still lacks a marker.
func (s *AbortScanner) HasOpen() bool { return len(s.open) > 0 }

// Aborted returns the aborted transactions sorted by marker offset. Transactions whose marker was
// not scanned are resolved from tracked.
func (s *AbortScanner) Aborted(tracked []Aborted) []Aborted {
	for _, a := range tracked {
		if len(s.open) == 0 {
			break
		}

		// Only the producer's first abort after the scanned batch can be its transaction. If that
		// one began later, the scanned transaction was committed.
		if first, open := s.open[a.ProducerID]; open && a.Last > first {
			delete(s.open, a.ProducerID)
			if a.First <= first {
				s.aborted = append(s.aborted, a)
			}
		}
	}

	slices.SortFunc(s.aborted, func(a, b Aborted) int { return cmp.Compare(a.Last, b.Last) })
	return s.aborted
}
