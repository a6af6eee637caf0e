package partition

import (
	"cmp"
	"slices"
)

// transactionalProducerIDs returns the sorted IDs of producers with an open or completed
// transaction.
func (p *Partition) transactionalProducerIDs() (ids []int64) {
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

// readTransactions decodes the transaction state. The producers must already be decoded.
func (p *Partition) readTransactions(r *varintReader) {
	t := &p.transactions
	for n := r.readCount(); n > 0; n-- {
		id := r.next()
		coordinatorEpoch := int32(r.next())
		txnStart := r.next()

		known := p.producers[id]
		if known == nil {
			r.bad = true
			return
		}
		known.coordinatorEpoch = coordinatorEpoch
		known.txnStart = txnStart
		if txnStart != noTransaction {
			t.open = append(t.open, openTxn{first: txnStart, producer: id})
		}
	}
	slices.SortFunc(t.open, func(a, b openTxn) int { return cmp.Compare(a.first, b.first) })

	for n := r.readCount(); n > 0; n-- {
		t.aborted = append(t.aborted, Aborted{ProducerID: r.next(), First: r.next(), Last: r.next(), Stable: r.next()})
	}
}
