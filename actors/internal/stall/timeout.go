package stall

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
)

// stallContext is a context that ends when its lag reaches a timeout.
type stallContext struct {
	context.Context
	cancel  context.CancelCauseFunc
	runtime actors.Runtime
	timeout time.Duration
	outer   *stallContext // nearest ancestor, or nil

	mu          sync.Mutex
	timer       actors.Timer
	lag         Lag // as of recordedAt
	recordedAt  time.Time
	progressed  bool // since the timer was started
	suspensions int
	expired     bool
}

type contextKey struct{}

// Timeout returns a context that ends when its operation has stalled for timeout. The code that
// observes progress reports it through the context, to this timeout and all enclosing ones. The
// caller must call the returned function.
func Timeout(parent context.Context, r actors.Runtime, timeout time.Duration) (context.Context, context.CancelFunc) {
	c := &stallContext{runtime: r, timeout: timeout, outer: nearest(parent), recordedAt: r.Now()}
	c.Context, c.cancel = context.WithCancelCause(parent)

	// The timer can fire before it is assigned.
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer = r.After(timeout, c.check)
	return c, c.stop
}

// Record reports transferred bytes to ctx's timeouts.
func Record(ctx context.Context, bytes int) {
	update(ctx, func(c *stallContext, elapsed time.Duration) { c.lag.Record(bytes, elapsed) })
}

// Renew restarts ctx's timeouts. Use it after a completed step, or for the progress of a transfer
// whose rate another timeout enforces.
func Renew(ctx context.Context) { restart(ctx, 0) }

// Suspend stops ctx's timeouts until resume restarts them. Use it to wait in a queue behind work
// that has a timeout of its own.
func Suspend(ctx context.Context) (resume func()) {
	restart(ctx, 1)
	return func() { restart(ctx, -1) }
}

// Expired reports whether the innermost Timeout of ctx ended it, rather than a parent or a
// cancellation.
func Expired(ctx context.Context) bool {
	c := nearest(ctx)
	if c == nil {
		return false
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	return c.expired
}

func restart(ctx context.Context, addedSuspensions int) {
	update(ctx, func(c *stallContext, _ time.Duration) {
		c.lag = Lag{}
		c.suspensions += addedSuspensions
	})
}

// update calls apply for each timeout of ctx, with its mutex held and the time since its last
// update.
func update(ctx context.Context, apply func(c *stallContext, elapsed time.Duration)) {
	for c := nearest(ctx); c != nil; c = c.outer {
		c.mu.Lock()
		now := c.runtime.Now()
		apply(c, now.Sub(c.recordedAt))
		c.recordedAt = now
		c.progressed = true
		c.mu.Unlock()
	}
}

func nearest(ctx context.Context) *stallContext {
	c, _ := ctx.Value(contextKey{}).(*stallContext)
	return c
}

// Value implements context.Context.
func (c *stallContext) Value(key any) any {
	if key == (contextKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// Err implements context.Context. It returns context.DeadlineExceeded after the timeout.
func (c *stallContext) Err() error {
	if context.Cause(c.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return c.Context.Err()
}

// check ends the context, or schedules the next check. Progress is frequent, so it does not move
// the timer.
func (c *stallContext) check() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Context.Err() != nil {
		return
	}

	if remaining := c.remainingLocked(); remaining > 0 {
		c.progressed = false
		c.timer = c.runtime.After(remaining, c.check)
		return
	}

	c.expired = true
	c.cancel(context.DeadlineExceeded)
}

// remainingLocked returns the time that is left when the timer fires. The caller must hold c.mu.
func (c *stallContext) remainingLocked() time.Duration {
	switch {
	case c.suspensions > 0:
		return c.timeout
	case !c.progressed: // The timer is authoritative, because the clock can step back.
		return 0
	}

	silence := max(c.runtime.Now().Sub(c.recordedAt), 0)
	return c.lag.Remaining(c.timeout) - silence
}

func (c *stallContext) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer.Stop()
	c.cancel(nil)
}
