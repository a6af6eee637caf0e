// Package stall provides a timeout that measures the time without progress.
//
// An absolute timeout discards slow work, and its retry meets the same limit. With this timeout,
// the code that observes progress, such as arriving bytes, reports it through the context.
package stall

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
)

// stallContext is a context that ends after a period without progress.
type stallContext struct {
	context.Context
	cancel  context.CancelCauseFunc
	runtime actors.Runtime
	timeout time.Duration
	outer   *stallContext // nearest ancestor, or nil

	mu           sync.Mutex
	lastProgress time.Time
	suspensions  int
	timer        actors.Timer
}

type contextKey struct{}

// Timeout returns a context that ends when timeout has passed since its creation or the latest
// call of Progress. The caller must call the returned function.
func Timeout(parent context.Context, r actors.Runtime, timeout time.Duration) (context.Context, context.CancelFunc) {
	c := &stallContext{runtime: r, timeout: timeout, outer: nearest(parent), lastProgress: r.Now()}
	c.Context, c.cancel = context.WithCancelCause(parent)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer = r.After(timeout, c.check)
	return c, c.stop
}

// Progress restarts all of ctx's timeouts from this package.
func Progress(ctx context.Context) { update(ctx, 0) }

// Suspend stops ctx's timeouts until resume restarts them. Use it to wait in a queue behind work
// that has a timeout of its own.
func Suspend(ctx context.Context) (resume func()) {
	update(ctx, 1)
	return func() { update(ctx, -1) }
}

func update(ctx context.Context, addedSuspensions int) {
	for c := nearest(ctx); c != nil; c = c.outer {
		c.mu.Lock()
		c.lastProgress = c.runtime.Now()
		c.suspensions += addedSuspensions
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

	remaining := c.timeout
	if c.suspensions == 0 {
		remaining -= c.runtime.Now().Sub(c.lastProgress)
	}

	if remaining <= 0 {
		c.cancel(context.DeadlineExceeded)
	} else if c.Context.Err() == nil {
		c.timer = c.runtime.After(remaining, c.check)
	}
}

func (c *stallContext) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer.Stop()
	c.cancel(nil)
}
