package partition

import (
	"cmp"
	"slices"
)

// ProducerState describes an idempotent producer for DescribeProducers.
type ProducerState struct {
	ID            int64 `json:"ID"`
	Epoch         int16 `json:"Epoch"`
	LastSequence  int32 `json:"LastSequence"`  // -1 if no sequence was used in this epoch
	LastTimestamp int64 `json:"LastTimestamp"` // max timestamp of the last batch, Unix ms
	LastOffset    int64 `json:"LastOffset"`    // base offset of the last batch

	TransactionStart int64 `json:"TransactionStart"` // first offset of the open transaction, or -1
	// CoordinatorEpoch is the epoch in the producer's last transaction marker, or -1.
	CoordinatorEpoch int32 `json:"CoordinatorEpoch"`
}

// ProducerStates returns the applied state of all idempotent producers, sorted by ID.
func (p *Partition) ProducerStates() []ProducerState {
	all := make([]ProducerState, 0, len(p.producers))
	for id, known := range p.producers {
		newest := known.lastBatch()
		all = append(all, ProducerState{
			ID:               id,
			Epoch:            known.epoch,
			LastSequence:     newest.last,
			LastTimestamp:    newest.time,
			LastOffset:       newest.base,
			TransactionStart: known.txnStart,
			CoordinatorEpoch: known.coordinatorEpoch,
		})
	}

	slices.SortFunc(all, func(a, b ProducerState) int { return cmp.Compare(a.ID, b.ID) })
	return all
}
