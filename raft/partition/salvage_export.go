package partition

import (
	"math"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Start returns the first offset that is neither deleted nor only in the object store.
func (s *Salvage) Start() int64 { return s.final.LocalStart() }

// Export reads the damaged log again, and calls f with each intact data batch in offset order.
// The first batch can begin below Start. If readCommitted is set, it omits the transactions
// that are aborted, open or withheld. It fails if the losses differ from the plan.
func (s *Salvage) Export(readCommitted bool, f func(batch.Batch) error) (err error) {
	var uncommitted map[int64][]OffsetRange
	if readCommitted {
		if uncommitted, err = s.findUncommitted(); err != nil {
			return err
		}
	}

	return s.eachBatch(readCommitted, func(b batch.Batch) error {
		ranges := uncommitted[b.ProducerID()]
		for len(ranges) > 0 && ranges[0].To <= b.BaseOffset() {
			ranges = ranges[1:]
			uncommitted[b.ProducerID()] = ranges
		}

		isHidden := b.Transactional() && len(ranges) > 0 && ranges[0].From <= b.BaseOffset()
		if isHidden || b.Control() || b.Count() == 0 {
			return nil
		}
		return f(b)
	})
}

// findUncommitted returns the offsets of each producer's aborted and open transactions, in order.
func (s *Salvage) findUncommitted() (map[int64][]OffsetRange, error) {
	uncommitted := make(map[int64][]OffsetRange)
	openSince := make(map[int64]int64)
	err := s.eachBatch(true, func(b batch.Batch) error {
		id := b.ProducerID()
		switch from, isOpen := openSince[id]; {
		case isOpen && endsTransaction(b):
			if marker, _ := b.Marker(); !marker.Commit {
				uncommitted[id] = append(uncommitted[id], OffsetRange{From: from, To: b.BaseOffset()})
			}
			delete(openSince, id)
		case !isOpen && hasTransactionalRecords(b):
			openSince[id] = b.BaseOffset()
		}
		return nil
	})

	for id, from := range openSince {
		uncommitted[id] = append(uncommitted[id], OffsetRange{From: from, To: math.MaxInt64})
	}
	return uncommitted, err
}

// eachBatch calls f with each live batch. If resolve is set, it first applies resolveBatches.
func (s *Salvage) eachBatch(resolve bool, f func(batch.Batch) error) error {
	return s.walkAgain(func(batches []batch.Batch) error {
		if resolve {
			batches = s.resolveBatches(batches)
		}
		for _, b := range batches {
			if err := f(b); err != nil {
				return err
			}
		}
		return nil
	})
}
