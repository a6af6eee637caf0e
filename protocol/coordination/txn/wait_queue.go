package txn

import "github.com/twmb/franz-go/pkg/kerr"

// Requests that arrive while the previous transaction's markers are being written are queued. The
// writes take a few milliseconds, much less than a client's retry backoff.
const (
	maxWaitMS  = 1000
	maxWaiters = 10_000 // per partition; further requests are rejected
)

// waiter is a request waiting for a transaction to complete.
type waiter struct {
	id       string
	deadline int64
	run      func(now int64)
	reject   func(*kerr.Error)
	done     bool // already resumed or rejected
}

// waitQueue holds the waiters of one coordinator partition.
type waitQueue struct {
	fifo []*waiter // arrival order, which is also deadline order
	byID map[string][]*waiter
}

// enqueue schedules run for when the transaction of id completes. It calls reject with
// CONCURRENT_TRANSACTIONS on timeout or if the queue is full.
func (w *waitQueue) enqueue(now int64, id string, run func(now int64), reject func(*kerr.Error)) {
	if len(w.fifo) >= maxWaiters {
		reject(kerr.ConcurrentTransactions)
		return
	}

	if w.byID == nil {
		w.byID = make(map[string][]*waiter)
	}

	pending := &waiter{id: id, deadline: now + maxWaitMS, run: run, reject: reject}
	w.fifo = append(w.fifo, pending)
	w.byID[id] = append(w.byID[id], pending)
}

// resumeWaiters runs the requests waiting for the transaction of id.
func (w *waitQueue) resumeWaiters(now int64, id string) {
	// Detach the list first, because a resumed request can enqueue itself again under the same ID.
	all := w.byID[id]
	delete(w.byID, id)

	for _, pending := range all {
		if !pending.done {
			pending.done = true
			pending.run(now)
		}
	}
	w.dropFinished()
}

// dropFinished removes finished waiters from the front of the queue.
func (w *waitQueue) dropFinished() {
	for len(w.fifo) > 0 && w.fifo[0].done {
		w.fifo[0] = nil
		w.fifo = w.fifo[1:]
	}
}

// nextDeadline returns the earliest waiter deadline, or 0 if the queue is empty.
func (w *waitQueue) nextDeadline() int64 {
	if len(w.fifo) == 0 {
		return 0
	}
	return w.fifo[0].deadline
}

// expire rejects the waiters whose deadline has passed.
func (w *waitQueue) expire(now int64) {
	for len(w.fifo) > 0 && w.fifo[0].deadline <= now {
		pending := w.fifo[0]
		w.fifo[0] = nil
		w.fifo = w.fifo[1:]
		if pending.done {
			continue
		}

		// Both lists are in arrival order, so this waiter is also the first of its ID.
		w.byID[pending.id] = w.byID[pending.id][1:]
		if len(w.byID[pending.id]) == 0 {
			delete(w.byID, pending.id)
		}
		pending.fail(kerr.ConcurrentTransactions)
	}

	w.dropFinished()
}

func (w *waitQueue) failAll(cause *kerr.Error) {
	order := w.fifo
	w.fifo = nil
	w.byID = nil
	for _, pending := range order {
		pending.fail(cause)
	}
}

func (w *waitQueue) shiftDeadlines(deltaMS int64) {
	for _, pending := range w.fifo {
		pending.deadline += deltaMS
	}
}

// fail rejects the request with err unless it has already finished.
func (w *waiter) fail(err *kerr.Error) {
	if !w.done {
		w.done = true
		w.reject(err)
	}
}
