package console

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Reasons why read_committed consumers cannot read a record.
const (
	TxnAborted = "aborted" // its transaction was aborted
	TxnOpen    = "open"    // its transaction is still open
	TxnBlocked = "blocked" // it follows an open transaction
)

// txnMarker is a commit or abort marker in a partition.
type txnMarker struct {
	offset, producer int64
	commit           bool
}

// abortedTxnTracker follows a Fetch response's aborted transactions in offset order.
type abortedTxnTracker struct {
	upcoming        []kmsg.FetchResponseTopicPartitionAbortedTransaction
	activeProducers map[int64]bool // producer IDs currently within an aborted transaction
}

func newAbortedTxnTracker(txns []kmsg.FetchResponseTopicPartitionAbortedTransaction) *abortedTxnTracker {
	slices.SortFunc(txns, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	return &abortedTxnTracker{upcoming: txns, activeProducers: map[int64]bool{}}
}

// isAborted reports whether b belongs to an aborted transaction. Batches must be passed in offset
// order.
func (a *abortedTxnTracker) isAborted(b batch.Batch) bool {
	for len(a.upcoming) > 0 && a.upcoming[0].FirstOffset <= b.LastOffset() {
		a.activeProducers[a.upcoming[0].ProducerID] = true
		a.upcoming = a.upcoming[1:]
	}
	return b.Transactional() && a.activeProducers[b.ProducerID()]
}

// onMarker ends the producer's current transaction.
func (a *abortedTxnTracker) onMarker(producer int64) { delete(a.activeProducers, producer) }

// labelUnstableRecords sets TxnStatus for messages at or after the last stable offset. The leader
// reports no aborted transactions there, so it uses the markers that the cursor has read.
func (c *cursor) labelUnstableRecords(messages []*message) {
	for _, m := range messages {
		if m.Partition != c.Partition || m.Offset < c.Stable || c.Stable < 0 {
			continue
		}

		m.TxnStatus = TxnBlocked
		if !m.Transactional {
			continue
		}

		laterMarkers := slices.DeleteFunc(slices.Clone(c.markers), func(e txnMarker) bool {
			return e.producer != m.Producer || e.offset < m.Offset
		})
		if len(laterMarkers) == 0 {
			// Unless the scan reached the log end, the marker may be in the unread range.
			if c.reachedLogEnd {
				m.TxnStatus = TxnOpen
			}
			continue
		}

		next := slices.MinFunc(laterMarkers, func(a, b txnMarker) int { return cmp.Compare(a.offset, b.offset) })
		if !next.commit {
			m.TxnStatus = TxnAborted
		}
	}
}
