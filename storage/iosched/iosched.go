// Package iosched limits a store's outstanding background I/O, so that writes do not wait in a long
// device queue.
//
// The limit is a queue depth, not a rate. A request starts when an earlier request completes, so
// background throughput follows the speed of the disk without tuning. Waiting classes are served in
// round-robin order, and each class in FIFO order, so no caller starves.
package iosched

import (
	"sync"
	"time"
)

// Class identifies the purpose of an I/O operation.
type Class uint8

// I/O classes. All except Foreground have the same priority.
const (
	Foreground  Class = iota // reads by actors; only their prefetching is limited
	Fetch                    // reads for consumers
	Copy                     // replica copies
	Upload                   // reads for tiered storage and backups
	Scrub                    // verification
	Maintenance              // log compaction, pack merging, GC and erasure
	classCount
)

const (
	// Depth is the initial and lowest limit on outstanding background requests. It saturates a volume
	// with 3,000 IOPS and 2 ms of latency, which completes this many requests within 3 ms.
	Depth = 8
	// RequestBytes is the size of one request. Network volumes split larger operations at this size.
	RequestBytes = 256 << 10
	// MaxBytes is the size at which callers should split an operation. A larger operation counts as
	// MaxBytes, so that it cannot block all other callers.
	MaxBytes = Depth / 2 * RequestBytes
)

// Scheduler admits I/O operations. It is safe for concurrent use. The zero value is ready to use,
// and a nil Scheduler admits every operation immediately.
type Scheduler struct {
	// MaxDepth, if set before the first use, lets the limit rise above Depth on a fast disk.
	MaxDepth int

	mu     sync.Mutex
	stats  Stats
	queues [classCount][]waiter
	next   Class // first class to consider for admission

	extraDepth  int // current limit minus Depth
	sample      sample
	sampleStart time.Time
}

// Stats is a snapshot of a Scheduler's counters.
type Stats struct {
	Outstanding int                // admitted requests that are not yet released
	Waiting     int                // blocked callers
	Admitted    [classCount]uint64 // total requests, by Class
}

type waiter struct {
	requests int
	admitted chan struct{}
}

// Grant is the permission for one operation. The zero value holds no requests.
type Grant struct {
	scheduler *Scheduler
	requests  int
	admitted  time.Time // zero if the depth is fixed
}

func requestsFor(bytes int) int {
	counted := min(max(bytes, 1), MaxBytes)
	return (counted + RequestBytes - 1) / RequestBytes
}

// Do runs f, an operation of the given size, between Acquire and Release, and returns its error.
func (s *Scheduler) Do(class Class, bytes int, f func() error) error {
	grant := s.Acquire(class, bytes)
	defer grant.Release()
	return f()
}

// Acquire blocks until an operation of the given size may start. The caller must release the grant
// when the operation completes. Until then, it must wait only for the disk: another Acquire could
// deadlock. Foreground operations neither wait nor count, so they cannot starve the other classes.
func (s *Scheduler) Acquire(class Class, bytes int) Grant {
	if s == nil || class == Foreground {
		return Grant{}
	}

	requests := requestsFor(bytes)
	s.mu.Lock()
	if s.tryAdmitLocked(class, requests) {
		s.mu.Unlock()
		return s.newGrant(requests)
	}

	admitted := make(chan struct{})
	s.queues[class] = append(s.queues[class], waiter{requests: requests, admitted: admitted})
	s.stats.Waiting++
	s.mu.Unlock()

	<-admitted
	return s.newGrant(requests)
}

// TryAcquire is like Acquire for optional I/O, such as prefetching. It fails, in any class, if the
// operation would exceed the limit or overtake a waiting caller. The caller may hold other grants.
func (s *Scheduler) TryAcquire(class Class, bytes int) (grant Grant, ok bool) {
	if s == nil {
		return Grant{}, true
	}

	requests := requestsFor(bytes)
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.tryAdmitLocked(class, requests) {
		return Grant{}, false
	}
	return s.newGrant(requests), true
}

func (s *Scheduler) newGrant(requests int) Grant {
	grant := Grant{scheduler: s, requests: requests}
	if s.isAdaptive() {
		grant.admitted = time.Now()
	}
	return grant
}

// Release ends the operation. It must be called once.
func (g Grant) Release() {
	s := g.scheduler
	if s == nil {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.stats.Outstanding -= g.requests
	if s.isAdaptive() {
		s.sample.addCompletion(time.Since(g.admitted))
		s.adaptLocked()
	}

	for ; s.stats.Waiting > 0; s.next = (s.next + 1) % classCount {
		queue := s.queues[s.next]
		if len(queue) == 0 {
			continue
		}

		// The class remains next. If smaller operations could overtake this one, it might never fit.
		if !s.fitsLocked(queue[0].requests) {
			return
		}

		s.admitLocked(s.next, queue[0].requests)
		close(queue[0].admitted)
		s.queues[s.next] = queue[1:]
		s.stats.Waiting--
	}
}

// tryAdmitLocked admits an operation if it fits and overtakes no waiting caller.
func (s *Scheduler) tryAdmitLocked(class Class, requests int) bool {
	if s.isAdaptive() {
		s.adaptLocked()
	}

	if s.stats.Waiting > 0 || !s.fitsLocked(requests) {
		s.sample.wasFull = true
		return false
	}
	s.admitLocked(class, requests)
	return true
}

func (s *Scheduler) fitsLocked(requests int) bool {
	return s.stats.Outstanding+requests <= Depth+s.extraDepth
}

func (s *Scheduler) admitLocked(class Class, requests int) {
	s.stats.Outstanding += requests
	s.stats.Admitted[class] += uint64(requests)
}

// Stats returns the current counters. s must not be nil.
func (s *Scheduler) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats
}
