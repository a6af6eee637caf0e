package actors

import (
	"context"
	"sync/atomic"
	"testing"
	"time"
)

func TestWait(t *testing.T) {
	var r Goroutines
	closed, token, never := make(chan struct{}), make(chan struct{}, 1), make(chan struct{})
	close(closed)
	token <- struct{}{}
	if got := r.Wait(Forever, never, closed); got != 1 {
		t.Errorf("Wait on closed channel = %d, want 1", got)
	}
	if got := r.Wait(Forever, token, nil, never); got != 0 {
		t.Errorf("Wait on ready channel = %d, want 0", got)
	}
	if got := r.Wait(time.Millisecond, token, nil, never); got != -1 {
		t.Errorf("Wait on drained channel = %d, want -1", got)
	}
	for range 100 {
		if got := r.Wait(0, never, closed); got != 1 {
			t.Fatalf("Wait on closed channel with zero timeout = %d, want 1", got)
		}
	}
	ctx, cancel := r.Timeout(context.Background(), time.Millisecond)
	defer cancel()
	if got := r.Wait(Forever, never, ctx.Done()); got != 1 {
		t.Errorf("Wait on expiring context = %d, want 1", got)
	}
}

func TestEveryReturnsOnStop(t *testing.T) {
	stop, calls := make(chan struct{}), 0
	Every(Goroutines{}, time.Now(), time.Millisecond, stop, func(time.Time) {
		if calls++; calls == 3 {
			close(stop)
		}
	})
	if calls != 3 {
		t.Errorf("%d calls, want 3", calls)
	}
}

func TestUntilDueAlignsToOrigin(t *testing.T) {
	origin := time.Now()
	for _, c := range []struct{ passed, d, want time.Duration }{
		{0, 100, 100}, {1, 100, 99}, {99, 100, 1}, {100, 100, 100}, {130, 100, 70}, {130, 500, 370}, {1730, 100, 70},
		{1730, 500, 270}, {5, 0, 1},
	} {
		if got := UntilDue(origin.Add(c.passed*time.Millisecond), origin,
			c.d*time.Millisecond); got != c.want*time.Millisecond {
			t.Errorf("UntilDue(origin+%d ms, period %d ms) = %v, want %d ms", c.passed, c.d, got, c.want)
		}
	}
}

func TestRunConcurrentlyWaitsForAll(t *testing.T) {
	met := make(chan struct{})
	done := 0
	RunConcurrently(Goroutines{},
		func() { met <- struct{}{} },
		func() { <-met; done++ },
	)
	RunConcurrently(Goroutines{})
	if done != 1 {
		t.Error("RunConcurrently returned before all functions completed")
	}
}

// The semaphore provides mutual exclusion, and every waiter eventually acquires it.
func TestSemaphore(t *testing.T) {
	sem, holders := NewSemaphore(), atomic.Int32{}
	var all []func()
	for range 8 {
		all = append(all, func() {
			sem.AcquireBlocking(Goroutines{})
			defer sem.Release()
			if holders.Add(1) != 1 {
				t.Error("semaphore has multiple holders")
			}
			holders.Add(-1)
		})
	}
	RunConcurrently(Goroutines{}, all...)
}
