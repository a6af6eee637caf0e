package status

import (
	"sync"

	"github.com/troupe-mq/troupe/actors"
)

// coalescer shares an expensive computation among concurrent callers. At most one computation runs
// and one is queued. Every caller receives a result whose computation started after its call.
type coalescer[T any] struct {
	running actors.Semaphore // held during a computation

	mu   sync.Mutex
	next *coalescedCall[T] // the queued computation, or nil
}

// coalescedCall is one computation. value is valid after done is closed.
type coalescedCall[T any] struct {
	done  chan struct{}
	value T
}

func newCoalescer[T any]() coalescer[T] { return coalescer[T]{running: actors.NewSemaphore()} }

// get returns the result of a computation that starts after this call. The first caller computes
// for all, so compute must not depend on one caller's context.
func (c *coalescer[T]) get(r actors.Runtime, compute func() T) T {
	call, first := c.join()
	if !first {
		r.Wait(actors.Forever, call.done)
		return call.value
	}

	c.running.AcquireBlocking(r)
	defer c.running.Release()

	// Callers may join until the previous computation ends. Anyone who arrives after this point
	// needs a newer result, so the call is detached before it computes.
	c.detachNext()
	call.value = compute()
	close(call.done)
	return call.value
}

// join returns the queued computation and whether this call created it.
func (c *coalescer[T]) join() (call *coalescedCall[T], first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	first = c.next == nil
	if first {
		c.next = &coalescedCall[T]{done: make(chan struct{})}
	}
	return c.next, first
}

// detachNext marks the queued computation as started, so that later callers queue a new one.
func (c *coalescer[T]) detachNext() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.next = nil
}
