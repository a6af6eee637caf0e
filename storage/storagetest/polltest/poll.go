package polltest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

const (
	// maxInterval is short enough for one-second assertions, with negligible CPU cost.
	maxInterval = 25 * time.Millisecond
	// maxSlowInterval limits the longer pause after a slow check. Without that pause, a check that
	// starts a process would occupy a CPU.
	maxSlowInterval = 150 * time.Millisecond
)

// Until polls condition and fails the test if it is still false after HangTimeout.
func Until(t testing.TB, description string, condition func() bool) {
	t.Helper()
	Eventually(t, description, func(context.Context) error {
		if !condition() {
			return errors.New("condition not met")
		}
		return nil
	})
}

// Eventually calls check until it returns nil. After HangTimeout, it cancels the context and fails
// the test with the last error.
func Eventually(t testing.TB, description string, check func(context.Context) error) {
	t.Helper()
	Within(t, HangTimeout, description, check)
}

// Within is like Eventually with a different timeout. Outside the nightly suites, the timeout must
// derive from HangTimeout or LatencyBound.
func Within(t testing.TB, timeout time.Duration, description string, check func(context.Context) error) {
	t.Helper()
	if err := Poll(timeout, check); err != nil {
		t.Fatalf("%s: %v", description, err)
	}
}

// Poll is like Within but returns the error, so any goroutine may call it.
func Poll(timeout time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	var last error
	for interval := time.Millisecond; ; interval = min(2*interval, maxInterval) {
		start := time.Now()
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err // an earlier error is more informative than a context timeout
		}

		slowPause := min(3*time.Since(start), maxSlowInterval)
		select {
		case <-ctx.Done():
			return fmt.Errorf("timed out after %s: %w", timeout, last)
		case <-time.After(max(interval, slowPause)):
		}
	}
}

// Consistently polls check for the given duration and fails the test on any error.
func Consistently(t testing.TB, duration time.Duration, description string, check func(context.Context) error) {
	t.Helper()
	_ = Poll(duration, func(ctx context.Context) error {
		t.Helper()
		if err := check(ctx); err != nil && ctx.Err() == nil {
			t.Fatalf("%s: %v", description, err)
		}
		return errors.New("continue until the timeout")
	})
}
