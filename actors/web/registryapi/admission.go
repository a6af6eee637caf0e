package registryapi

import (
	"context"
	"net/http"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/troupe-mq/troupe/protocol/registry"
)

// Limits on a node's concurrent expensive requests: those with a body, a change, a list or a large
// response. Further requests wait. A client is a principal, or the network of an anonymous caller.
const (
	maxRequests          = 16
	maxRequestsPerClient = 4
)

// admission enforces the limits. It is safe for concurrent use.
type admission struct {
	total *semaphore.Weighted

	mu      sync.Mutex
	clients map[string]*clientSlots // only clients with a running or waiting request
}

type clientSlots struct {
	*semaphore.Weighted
	requests int
}

func newAdmission() *admission {
	return &admission{total: semaphore.NewWeighted(maxRequests), clients: map[string]*clientSlots{}}
}

var errBusy = registry.Errorf(http.StatusTooManyRequests, "Too many concurrent requests; retry later")

// acquire waits for a slot until ctx is done.
func (a *admission) acquire(ctx context.Context, client string) (release func(), err error) {
	own := a.count(client, 1)
	if own.Acquire(ctx, 1) == nil {
		if a.total.Acquire(ctx, 1) == nil {
			return func() { a.total.Release(1); own.Release(1); a.count(client, -1) }, nil
		}
		own.Release(1)
	}
	a.count(client, -1)
	return nil, errBusy
}

func (a *admission) count(client string, delta int) *clientSlots {
	a.mu.Lock()
	defer a.mu.Unlock()
	own := a.clients[client]
	if own == nil {
		own = &clientSlots{Weighted: semaphore.NewWeighted(maxRequestsPerClient)}
		a.clients[client] = own
	}
	own.requests += delta
	if own.requests == 0 {
		delete(a.clients, client)
	}
	return own
}
