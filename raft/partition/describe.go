package partition

import (
	"cmp"
	"slices"
)

// ProducerState is what is remembered of an idempotent producer, as those who look at producers see
// it.
type ProducerState struct {
	ID            int64 `json:"ID"`
	Epoch         int16 `json:"Epoch"`
	LastSequence  int32 `json:"LastSequence"`  // -1 if it has numbered none in this epoch
	LastTimestamp int64 `json:"LastTimestamp"` // the largest of its newest batch, ms since the epoch

	TransactionStart int64 `json:"TransactionStart"` // first offset of its open transaction, -1 if there is none
	// CoordinatorEpoch is that of who ended its last transaction, -1 if nobody did.
	CoordinatorEpoch int32 `json:"CoordinatorEpoch"`
}

// Remembered returns what is remembered of each idempotent producer by what is applied, in order of
// id.
func (p *Partition) Remembered() []ProducerState {
	all := make([]ProducerState, 0, len(p.producers))
	for id, known := range p.producers {
		newest := known.newest()
		all = append(all, ProducerState{id, known.epoch, newest.last, newest.time, known.open, known.coordinator})
	}
	slices.SortFunc(all, func(a, b ProducerState) int { return cmp.Compare(a.ID, b.ID) })
	return all
}
