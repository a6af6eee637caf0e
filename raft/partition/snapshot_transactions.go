package partition

import (
	"cmp"
	"slices"
)

// transactional returns the producers of which there is something to tell about transactions, in
// order.
func (p *Partition) transactional() (ids []int64) {
	for id, known := range p.producers {
		if known.txnStart != noTransaction || known.coordinatorEpoch != -1 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

func (p *Partition) writeTransactions(w *varintWriter, producers []int64) {
	w.put(int64(len(producers)))
	for _, id := range producers {
		known := p.producers[id]
		w.put(id, int64(known.coordinatorEpoch), known.txnStart)
	}
	w.put(int64(len(p.transactions.aborted)))
	for _, a := range p.transactions.aborted {
		w.put(a.ProducerID, a.First, a.Last, a.Stable)
	}
}

// readTransactions reads them into a partition whose producers are read.
func (p *Partition) readTransactions(r *varintReader) {
	t := &p.transactions
	for n := r.readCount(); n > 0; n-- {
		id, coordinator, open := r.next(), int32(r.next()), r.next()
		known := p.producers[id]
		if known == nil {
			r.bad = true
			return
		}
		known.coordinatorEpoch, known.txnStart = coordinator, open
		if open != noTransaction {
			t.open = append(t.open, opened{open, id})
		}
	}
	slices.SortFunc(t.open, func(a, b opened) int { return cmp.Compare(a.first, b.first) })
	for n := r.readCount(); n > 0; n-- {
		t.aborted = append(t.aborted, Aborted{r.next(), r.next(), r.next(), r.next()})
	}
}
