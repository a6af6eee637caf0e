package preauth

import (
	"container/list"
	"net/netip"
	"runtime"
	"sync"
)

// maxConsecutiveSteps is the number of slots that logins in progress receive before a waiting new
// login receives one. It exceeds the steps of an ordinary TLS handshake, so handshakes end as fast
// as they start. Without this limit, an attacker could block new logins by sending messages in
// pieces.
const maxConsecutiveSteps = 8

// FairSemaphore limits concurrent expensive work. It serves source addresses round-robin, so a busy
// address delays another by only a few slots.
//
// Logins in progress precede new logins. If their steps shared one queue, a burst of logins would
// advance together, and none would end before the last.
//
// It is safe for concurrent use.
type FairSemaphore struct {
	mu               sync.Mutex
	free             int       // available slots; 0 while there are waiters
	inProgress       fairQueue // later steps of logins
	starting         fairQueue // first steps of logins
	consecutiveSteps int       // slots passed to inProgress since the last one passed to starting
}

// waiter is a request for a slot.
type waiter struct {
	onGranted func()        // may be nil
	granted   chan struct{} // closed to grant a slot
	source    *sourceQueue
	element   *list.Element // position in source.waiting
}

// HalfCPUs returns half of GOMAXPROCS, at least 1. It is the concurrency limit for unauthenticated
// work, leaving the other half for authenticated clients.
func HalfCPUs() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// NewFairSemaphore returns a semaphore with limit slots.
func NewFairSemaphore(limit int) *FairSemaphore {
	// The longer a new connection has waited, the more likely its client is to time out before the
	// login ends. In arrival order, a long queue would serve only such connections.
	return &FairSemaphore{free: limit, starting: fairQueue{newestFirst: true}}
}

// Acquire waits for a slot for a login in progress, and serves the waiters of an address in arrival
// order. The caller must Release the slot. It returns false without a slot if cancel is closed
// first.
func (s *FairSemaphore) Acquire(from netip.Addr, cancel <-chan struct{}) bool {
	return s.acquire(&s.inProgress, from, cancel, nil)
}

// acquireFirst is like Acquire for the first step of a login. It calls onGranted with s.mu held, as
// part of the grant.
func (s *FairSemaphore) acquireFirst(from netip.Addr, cancel <-chan struct{}, onGranted func()) bool {
	return s.acquire(&s.starting, from, cancel, onGranted)
}

func (s *FairSemaphore) acquire(q *fairQueue, from netip.Addr, cancel <-chan struct{}, onGranted func()) bool {
	w := &waiter{onGranted: onGranted, granted: make(chan struct{})}
	if s.grantOrEnqueue(q, w, SourcePrefix(from)) {
		return true
	}

	select {
	case <-w.granted:
		return true
	case <-cancel:
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-w.granted: // granted concurrently with the cancellation
		s.releaseLocked()
	default:
		q.remove(w)
	}
	return false
}

// Release frees a slot.
func (s *FairSemaphore) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseLocked()
}

// grantOrEnqueue gives a free slot to w and returns true, or adds w to q.
func (s *FairSemaphore) grantOrEnqueue(q *fairQueue, w *waiter, from netip.Prefix) (granted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.free == 0 {
		q.push(w, from)
		return false
	}

	s.free--
	w.grant()
	return true
}

// releaseLocked passes a slot to the next waiter, or marks it free. The caller must hold s.mu.
func (s *FairSemaphore) releaseLocked() {
	mayStartLogin := s.inProgress.isEmpty() || s.consecutiveSteps >= maxConsecutiveSteps
	switch {
	case mayStartLogin && !s.starting.isEmpty():
		s.consecutiveSteps = 0
		s.starting.pop().grant()
	case !s.inProgress.isEmpty():
		s.consecutiveSteps++
		s.inProgress.pop().grant()
	default:
		s.consecutiveSteps = 0
		s.free++
	}
}

func (w *waiter) grant() {
	if w.onGranted != nil {
		w.onGranted()
	}
	close(w.granted)
}

// fairQueue is a queue of waiters that serves their sources round-robin. The zero value is empty.
type fairQueue struct {
	newestFirst bool      // order of the waiters of one source
	rotation    list.List // non-empty *sourceQueue values in service order
	sources     map[netip.Prefix]*sourceQueue
}

// sourceQueue holds the waiters of one source address.
type sourceQueue struct {
	from    netip.Prefix
	element *list.Element // position in the rotation
	waiting list.List     // *waiter values in service order
}

func (q *fairQueue) isEmpty() bool { return q.rotation.Len() == 0 }

func (q *fairQueue) push(w *waiter, from netip.Prefix) {
	if q.sources == nil {
		q.sources = make(map[netip.Prefix]*sourceQueue)
	}

	source := q.sources[from]
	if source == nil {
		source = &sourceQueue{from: from}
		source.element = q.rotation.PushBack(source)
		q.sources[from] = source
	}

	w.source = source
	if q.newestFirst {
		w.element = source.waiting.PushFront(w)
	} else {
		w.element = source.waiting.PushBack(w)
	}
}

// pop removes and returns the next waiter. q must not be empty.
func (q *fairQueue) pop() *waiter {
	source := q.rotation.Front().Value.(*sourceQueue)
	q.rotation.MoveToBack(source.element)

	w := source.waiting.Front().Value.(*waiter)
	q.remove(w)
	return w
}

// remove deletes w, and drops its source if that has no other waiter.
func (q *fairQueue) remove(w *waiter) {
	w.source.waiting.Remove(w.element)
	if w.source.waiting.Len() == 0 {
		q.rotation.Remove(w.source.element)
		delete(q.sources, w.source.from)
	}
}
