package console

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// What became of the transaction of a record, if that keeps somebody from reading it.
const (
	Aborted = "aborted" // nobody who reads committed records ever gets it
	Open    = "open"    // its transaction has not ended
	Held    = "held"    // it lies behind a transaction that has not ended
)

// ending is a marker that ends a transaction in a partition.
type ending struct {
	offset, producer int64
	commit           bool
}

// aborted are the transactions that a leader said were aborted, in the order of their offsets.
type aborted struct {
	waiting []kmsg.FetchResponseTopicPartitionAbortedTransaction
	now     map[int64]bool // producers whose records are in one of them
}

func abortedOf(all []kmsg.FetchResponseTopicPartitionAbortedTransaction) *aborted {
	slices.SortFunc(all, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	return &aborted{all, map[int64]bool{}}
}

// has reports whether a batch belongs to one; batches come in order.
func (a *aborted) has(b batch.Batch) bool {
	for len(a.waiting) > 0 && a.waiting[0].FirstOffset <= b.LastOffset() {
		a.now[a.waiting[0].ProducerID], a.waiting = true, a.waiting[1:]
	}
	return b.Transactional() && a.now[b.ProducerID()]
}

// end is told of a producer's marker.
func (a *aborted) end(producer int64) { delete(a.now, producer) }

// settle tells what becomes of messages that no transaction's leader has told of: those behind the
// first one that is open.
func (c *cursor) settle(all []*message) {
	for _, m := range all {
		if m.Partition != c.Partition || m.Offset < c.Stable || c.Stable < 0 {
			continue
		}
		m.Fate = Held
		if !m.Transactional {
			continue
		}
		ended := slices.DeleteFunc(slices.Clone(c.markers), func(e ending) bool { return e.producer != m.Producer || e.offset < m.Offset })
		if len(ended) == 0 && c.edge {
			m.Fate = Open
		} else if len(ended) > 0 && !slices.MinFunc(ended, func(a, b ending) int { return cmp.Compare(a.offset, b.offset) }).commit {
			m.Fate = Aborted
		}
	}
}
