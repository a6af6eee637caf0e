package httplimit

import (
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/semaphore"
)

// The number of concurrent requests that one Slots admits.
const (
	MaxRequests          = 16
	MaxRequestsPerClient = 4
)

// ErrBusy means that a request's context ended while it waited for a slot.
var ErrBusy = errors.New("too many concurrent requests; retry later")

// Slots limits concurrent requests whose cost is unknown in advance. Further requests wait. It is
// safe for concurrent use.
//
// A request holds its slot and its memory until its response is sent. Releasing them earlier would
// leave unsent responses unbounded, so WatchClient disconnects a slow reader instead.
type Slots struct {
	total *semaphore.Weighted

	mu      sync.Mutex
	clients map[string]*clientSlots // only clients with a running or waiting request
}

type clientSlots struct {
	*semaphore.Weighted
	requests int
}

// NewSlots returns MaxRequests free slots.
func NewSlots() *Slots {
	return &Slots{total: semaphore.NewWeighted(MaxRequests), clients: map[string]*clientSlots{}}
}

// Acquire waits for a slot, or returns ErrBusy when ctx ends. It records the slot with Hold.
func (s *Slots) Acquire(ctx context.Context, client string) (release func(), err error) {
	// The client's own slot comes first, so that its excess requests neither hold a shared slot nor
	// queue for one ahead of other clients.
	own := s.count(client, 1)
	if own.Acquire(ctx, 1) != nil {
		s.count(client, -1)
		return nil, ErrBusy
	}
	if s.total.Acquire(ctx, 1) != nil {
		own.Release(1)
		s.count(client, -1)
		return nil, ErrBusy
	}

	endHold := Hold(ctx, func() bool { return s.hasWaiters(own) })
	return func() {
		endHold()
		s.total.Release(1)
		own.Release(1)
		s.count(client, -1)
	}, nil
}

// hasWaiters reports whether a waiting request could use one of the slots that own holds.
func (s *Slots) hasWaiters(own *clientSlots) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	demand := 0
	for _, c := range s.clients {
		demand += min(c.requests, MaxRequestsPerClient)
	}
	return own.requests > MaxRequestsPerClient || demand > MaxRequests
}

func (s *Slots) count(client string, delta int) *clientSlots {
	s.mu.Lock()
	defer s.mu.Unlock()

	own := s.clients[client]
	if own == nil {
		own = &clientSlots{Weighted: semaphore.NewWeighted(MaxRequestsPerClient)}
		s.clients[client] = own
	}

	own.requests += delta
	if own.requests == 0 {
		delete(s.clients, client)
	}
	return own
}
