package rpc

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
)

// maxTimeoutFactor limits an adaptive timeout to this multiple of its base.
const maxTimeoutFactor = 4

// AdaptiveTimeouts allows each call twice the duration of the previous call to the same target. A
// lost request is then retried quickly, and a slow target is still reached. The zero value is ready
// for concurrent use.
//
// A fixed timeout that is too short for the network would prevent all progress, because its expiry
// discards the work and every retry has the same limit.
type AdaptiveTimeouts[Target comparable] struct {
	mu   sync.Mutex
	last map[Target]time.Duration
}

// Begin returns the context for one call. The caller must call end when the call returns.
func (a *AdaptiveTimeouts[Target]) Begin(
	parent context.Context, r actors.Runtime, to Target, base time.Duration,
) (ctx context.Context, end func()) {
	a.mu.Lock()
	timeout := min(max(base, 2*a.last[to]), maxTimeoutFactor*base)
	a.mu.Unlock()

	start := r.Now()
	ctx, cancel := r.Timeout(parent, timeout)
	return ctx, func() {
		cancel()
		elapsed := r.Now().Sub(start)

		a.mu.Lock()
		defer a.mu.Unlock()
		if 2*elapsed <= base {
			delete(a.last, to)
			return
		}
		if a.last == nil {
			a.last = make(map[Target]time.Duration)
		}
		a.last[to] = elapsed
	}
}

// Reset restores the base timeout for a target.
func (a *AdaptiveTimeouts[Target]) Reset(to Target) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.last, to)
}
