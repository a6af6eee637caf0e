// Package drr implements a deficit round robin queue with the sparse flow priority of RFC 8290.
//
// Items of one flow leave in FIFO order. Each backlogged flow may dequeue one quantum of bytes per
// round. A flow that was idle is sparse: its first quantum precedes all backlogged flows. It then
// waits for a round like any other flow, so it cannot starve them.
package drr

import "github.com/troupe-mq/troupe/storage"

// Quantum is the number of bytes that a flow may dequeue per round.
const Quantum = 64 << 10

// maxFreeFlows is the number of idle flows that are retained to avoid allocations.
const maxFreeFlows = 128

// Queue schedules items fairly among Raft groups. The zero value is empty. It is deterministic,
// unbounded and not safe for concurrent use.
type Queue[T any] struct {
	flows              map[storage.RaftGroupID]*flow[T]
	sparse, backlogged flowList[T]
	free               []*flow[T]
	length             int
	bytes              int64
}

type item[T any] struct {
	value T
	bytes int64
}

type flow[T any] struct {
	id      storage.RaftGroupID
	items   []item[T]
	initial [1]item[T] // first backing array of items
	deficit int64      // bytes that the flow may dequeue in its current or next round
	next    *flow[T]
}

// Len returns the number of queued items.
func (q *Queue[T]) Len() int { return q.length }

// Bytes returns the total size of the queued items.
func (q *Queue[T]) Bytes() int64 { return q.bytes }

// Push appends an item to a flow. Its size must be positive.
func (q *Queue[T]) Push(id storage.RaftGroupID, value T, bytes int64) {
	q.push(id, value, bytes, &q.sparse)
}

// PushBacklogged is like Push, but a flow that was idle does not become sparse.
func (q *Queue[T]) PushBacklogged(id storage.RaftGroupID, value T, bytes int64) {
	q.push(id, value, bytes, &q.backlogged)
}

// push implements Push. A new flow joins the given list.
func (q *Queue[T]) push(id storage.RaftGroupID, value T, bytes int64, list *flowList[T]) {
	f := q.flows[id]
	if f == nil {
		f = q.addFlow(id)
		list.push(f)
	}

	f.items = append(f.items, item[T]{value: value, bytes: bytes})
	if len(f.items) > len(f.initial) {
		// The items have moved. A stale copy would retain its data while the flow is backlogged.
		clear(f.initial[:])
	}

	q.length++
	q.bytes += bytes
}

// Peek returns the next item and whether its flow is sparse. The queue must not be empty.
func (q *Queue[T]) Peek() (value T, sparse bool) {
	f := q.nextFlow()
	return f.items[0].value, f == q.sparse.head
}

// Pop removes and returns the next item. The queue must not be empty.
func (q *Queue[T]) Pop() T {
	f := q.nextFlow()
	first := f.items[0]
	f.items[0] = item[T]{}
	f.items = f.items[1:]

	f.deficit -= first.bytes
	q.bytes -= first.bytes
	q.length--
	q.resetIfEmpty()
	return first.value
}

// Move appends all items of a flow to the same flow of another queue, and removes them from q.
func (q *Queue[T]) Move(id storage.RaftGroupID, to *Queue[T]) {
	f := q.flows[id]
	if f == nil {
		return
	}

	for _, it := range f.items {
		to.Push(id, it.value, it.bytes)
		q.bytes -= it.bytes
	}

	q.length -= len(f.items)
	clear(f.items)
	f.items = f.items[:0]
	q.resetIfEmpty()
}

func (q *Queue[T]) resetIfEmpty() {
	for q.length == 0 && len(q.flows) > 0 {
		q.removeFlow(q.currentList().pop())
	}
}

func (q *Queue[T]) currentList() *flowList[T] {
	if q.sparse.head != nil {
		return &q.sparse
	}
	return &q.backlogged
}

// nextFlow advances the round to a flow whose deficit covers its first item.
func (q *Queue[T]) nextFlow() *flow[T] {
	for {
		list := q.currentList()
		switch f := list.head; {
		case len(f.items) == 0 && list == &q.backlogged:
			q.removeFlow(list.pop())
		case len(f.items) == 0:
			// An empty sparse flow waits for a round before it is removed. Otherwise it could
			// become sparse again immediately and starve the backlogged flows.
			f.deficit = Quantum
			q.backlogged.push(list.pop())
		case f.items[0].bytes > f.deficit:
			f.deficit += Quantum
			q.backlogged.push(list.pop())
		default:
			return f
		}
	}
}

func (q *Queue[T]) addFlow(id storage.RaftGroupID) (f *flow[T]) {
	if n := len(q.free); n > 0 {
		f = q.free[n-1]
		q.free = q.free[:n-1]
	} else {
		f = new(flow[T])
	}

	f.id = id
	f.deficit = Quantum
	f.items = f.initial[:0]

	if q.flows == nil {
		q.flows = make(map[storage.RaftGroupID]*flow[T])
	}
	q.flows[id] = f
	return f
}

func (q *Queue[T]) removeFlow(f *flow[T]) {
	delete(q.flows, f.id)
	*f = (flow[T]{})
	if len(q.free) < maxFreeFlows {
		q.free = append(q.free, f)
	}
}

// flowList is a FIFO linked list.
type flowList[T any] struct{ head, tail *flow[T] }

func (l *flowList[T]) push(f *flow[T]) {
	if l.head == nil {
		l.head = f
	} else {
		l.tail.next = f
	}
	l.tail = f
}

func (l *flowList[T]) pop() *flow[T] {
	f := l.head
	l.head = f.next
	f.next = nil
	return f
}
