package status

import (
	"sync"

	"github.com/troupe-mq/troupe/actors"
)

// shared is what takes much to find out, and is told to all who ask meanwhile. At most one is being
// made, and one waited for: whoever asks gets what was begun after that.
type shared[T any] struct {
	turn actors.Semaphore // to make one

	mu   sync.Mutex
	next *made[T] // is not begun; nil if nobody waits for another one
}

// made is one, once done is closed.
type made[T any] struct {
	done chan struct{}
	is   T
}

func newShared[T any]() shared[T] { return shared[T]{turn: actors.NewSemaphore()} }

// get returns one that is made from now on. Who comes first has the others' made too, so that it
// must not end with one who asks.
func (s *shared[T]) get(r actors.Runtime, gather func() T) T {
	one, first := s.join()
	if !first {
		r.Wait(actors.Forever, one.done)
		return one.is
	}
	s.turn.Acquire(r)
	defer s.turn.Release()
	s.begin()
	one.is = gather()
	close(one.done)
	return one.is
}

// join returns the next one, and whether nobody makes it yet.
func (s *shared[T]) join() (one *made[T], first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first = s.next == nil; first {
		s.next = &made[T]{done: make(chan struct{})}
	}
	return s.next, first
}

// begin has those who ask from now on wait for another one.
func (s *shared[T]) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next = nil
}
