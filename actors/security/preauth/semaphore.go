package preauth

import (
	"container/list"
	"net/netip"
	"runtime"
	"sync"
)

// FairSemaphore limits concurrent expensive work. It serves source addresses round-robin and each
// address's waiters in FIFO order, so a busy address delays another by only one slot. It is safe
// for concurrent use.
type FairSemaphore struct {
	mu       sync.Mutex
	free     int       // available slots; 0 while there are waiters
	rotation list.List // non-empty *waitQueue values in service order
	queues   map[netip.Prefix]*waitQueue
}

// waitQueue holds the waiters of one source address.
type waitQueue struct {
	from    netip.Prefix
	element *list.Element // position in the rotation
	waiting list.List     // chan struct{} values, closed to grant a slot
}

// HalfCPUs returns half of GOMAXPROCS, at least 1. It is the concurrency limit for unauthenticated
// work, leaving the other half for authenticated clients.
func HalfCPUs() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// NewFairSemaphore returns a semaphore with limit slots.
func NewFairSemaphore(limit int) *FairSemaphore {
	return &FairSemaphore{free: limit, queues: make(map[netip.Prefix]*waitQueue)}
}

// Acquire waits for a slot, which the caller must Release. It returns false without a slot if
// cancel is closed first.
func (s *FairSemaphore) Acquire(from netip.Addr, cancel <-chan struct{}) bool {
	q, waiter := s.acquireOrEnqueue(SourcePrefix(from))
	if q == nil {
		return true
	}

	granted := waiter.Value.(chan struct{})
	select {
	case <-granted:
		return true
	case <-cancel:
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-granted: // granted concurrently with the cancellation
		s.releaseLocked()
	default:
		s.removeWaiter(q, waiter)
	}
	return false
}

// Release frees a slot.
func (s *FairSemaphore) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseLocked()
}

// acquireOrEnqueue takes a free slot and returns nil, or adds a waiter to the address's queue and
// returns both.
func (s *FairSemaphore) acquireOrEnqueue(from netip.Prefix) (*waitQueue, *list.Element) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.free > 0 {
		s.free--
		return nil, nil
	}

	q := s.queues[from]
	if q == nil {
		q = &waitQueue{from: from}
		q.element = s.rotation.PushBack(q)
		s.queues[from] = q
	}
	return q, q.waiting.PushBack(make(chan struct{}))
}

// releaseLocked passes a slot to the next waiter, or marks it free. The caller must hold s.mu.
func (s *FairSemaphore) releaseLocked() {
	if s.rotation.Len() == 0 {
		s.free++
		return
	}

	q := s.rotation.Front().Value.(*waitQueue)
	s.rotation.MoveToBack(q.element)
	close(q.waiting.Front().Value.(chan struct{}))
	s.removeWaiter(q, q.waiting.Front())
}

// removeWaiter deletes waiter from q and drops q if it is empty. The caller must hold s.mu.
func (s *FairSemaphore) removeWaiter(q *waitQueue, waiter *list.Element) {
	q.waiting.Remove(waiter)
	if q.waiting.Len() == 0 {
		s.rotation.Remove(q.element)
		delete(s.queues, q.from)
	}
}
