package partition

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/protocol/varint"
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
func (p *Partition) readTransactions(r *varint.Reader) {
	t := &p.transactions
	for n := r.Count(1); n > 0; n-- {
		id := r.Int()
		coordinatorEpoch := int32(r.Int())
		txnStart := r.Int()

		known := p.producers[id]
		if known == nil {
			r.Failed = true
			return
		}
		known.coordinatorEpoch = coordinatorEpoch
		known.txnStart = txnStart
		if txnStart != noTransaction {
			t.open = append(t.open, openTxn{first: txnStart, producer: id})
		}
	}
	slices.SortFunc(t.open, func(a, b openTxn) int { return cmp.Compare(a.first, b.first) })

	for n := r.Count(1); n > 0; n-- {
		t.aborted = append(t.aborted, Aborted{ProducerID: r.Int(), First: r.Int(), Last: r.Int(), Stable: r.Int()})
	}
}
