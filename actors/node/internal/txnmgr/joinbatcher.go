package txnmgr

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
)

// Joins are batched because each RPC causes the coordinator to persist the transaction's full
// partition list.
const (
	// maxInFlightJoins is the maximum number of concurrent join RPCs per transaction from one node.
	// Further joins are batched into the next RPC.
	maxInFlightJoins = 4
	// joinBatchDelay is the maximum wait for the other joins of a Produce request, which arrive
	// from separate replicas. The join for a rejected batch never arrives.
	joinBatchDelay = 2 * time.Millisecond
)

// pendingJoin is a request to add a partition to a transaction, with its callback.
type pendingJoin struct {
	txn.JoinRequest
	done func(*kerr.Error)
}

// txnKey identifies a producer's transaction.
type txnKey struct {
	id       string
	producer int64
	epoch    int16
}

func txnKeyOf(j txn.JoinRequest) txnKey {
	return txnKey{id: j.TransactionalID, producer: j.ProducerID, epoch: j.ProducerEpoch}
}

// joinBatcher batches the joins of a transaction that come from one request or accumulate under
// load. A join is never completed by an RPC sent before it arrived, because its partition watches
// for markers only from that point. It is safe for concurrent use.
type joinBatcher struct {
	send  func(all []pendingJoin, done func(*kerr.Error)) // sends joins of one transaction; must not block
	after func(time.Duration, func()) actors.Timer

	mu    sync.Mutex
	byTxn map[txnKey]*joinBatch // transactions with queued joins or in-flight RPCs
}

// joinBatch is the batching state of one transaction.
type joinBatch struct {
	inFlight int
	waiting  []pendingJoin  // empty unless more joins are expected or maxInFlightJoins is reached
	expected *expectedJoins // nil if no more joins are expected
}

// expectedJoins counts the joins of a request that have not arrived yet.
type expectedJoins struct {
	joins int
	timer actors.Timer
}

// join queues j and sends its batch when it is ready.
func (b *joinBatcher) join(j pendingJoin) {
	key := txnKeyOf(j.JoinRequest)
	b.updateAndSend(key, func(t *joinBatch) {
		t.waiting = append(t.waiting, j)
		if t.expected != nil {
			t.recordArrival()
		} else if j.BatchSizeHint > 1 {
			t.expected = b.expect(key, j.BatchSizeHint-1)
		}
	})
}

// recordArrival counts an expected join and stops the timer after the last one.
func (b *joinBatch) recordArrival() {
	b.expected.joins--
	if b.expected.joins == 0 {
		b.expected.timer.Stop()
		b.expected = nil
	}
}

// expect starts a timer that abandons the wait for the given number of joins.
func (b *joinBatcher) expect(key txnKey, joins int) *expectedJoins {
	r := &expectedJoins{joins: joins}
	r.timer = b.after(joinBatchDelay, func() {
		b.updateAndSend(key, func(t *joinBatch) {
			// The timer can fire just before it is stopped, and must not end the wait of a later
			// request.
			if t.expected == r {
				t.expected = nil
			}
		})
	})
	return r
}

// updateAndSend applies change to a transaction's state and sends its batch if it is ready.
func (b *joinBatcher) updateAndSend(key txnKey, change func(*joinBatch)) {
	joins := b.updateAndTake(key, change)
	if len(joins) == 0 {
		return
	}

	b.send(joins, func(err *kerr.Error) {
		for _, j := range joins {
			j.done(err)
		}
		b.updateAndSend(key, func(t *joinBatch) { t.inFlight-- })
	})
}

// updateAndTake applies change under the lock, then removes and returns the joins that are ready to
// send.
func (b *joinBatcher) updateAndTake(key txnKey, change func(*joinBatch)) (all []pendingJoin) {
	b.mu.Lock()
	defer b.mu.Unlock()

	t := b.byTxn[key]
	if t == nil {
		t = &joinBatch{}
		b.byTxn[key] = t
	}

	change(t)
	isComplete := len(t.waiting) > 0 && t.expected == nil
	if isComplete && t.inFlight < maxInFlightJoins {
		all = t.waiting
		t.waiting = nil
		t.inFlight++
	}

	if t.inFlight == 0 && len(t.waiting) == 0 {
		delete(b.byTxn, key)
	}
	return all
}
