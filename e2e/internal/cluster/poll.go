package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// pollInterval is short enough for one-second assertions, with negligible CPU cost.
const pollInterval = 25 * time.Millisecond

// Eventually calls check until it returns nil. On timeout it cancels the context and fails the test
// with the last error.
func Eventually(t testing.TB, timeout time.Duration, description string, check func(context.Context) error) {
	t.Helper()
	if err := poll(timeout, check); err != nil {
		t.Fatalf("%s: %v", description, err)
	}
}

// poll is like Eventually but returns the error, so any goroutine may call it.
func poll(timeout time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	var last error
	for {
		if err := check(ctx); err == nil {
			return nil
		} else if last == nil || ctx.Err() == nil {
			last = err // an earlier error is more informative than a context timeout
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("timed out after %s: %w", timeout, last)
		case <-tick.C:
		}
	}
}

// Consistently polls check for the given duration and fails the test on any error.
func Consistently(t testing.TB, duration time.Duration, description string, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), duration)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if err := check(ctx); err != nil && ctx.Err() == nil {
			t.Fatalf("%s: %v", description, err)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
