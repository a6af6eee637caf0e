package actors

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestDispatcherPacesBursts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const burst = 10_000
		d, unblock := newDispatcher(), make(chan struct{})
		var started atomic.Int64
		for range burst {
			d.Schedule(func() { started.Add(1); <-unblock })
		}
		for leases := 1; leases <= 3; leases++ {
			synctest.Wait()
			if got, want := int(started.Load()), leases*d.slots; got != want {
				t.Errorf("%d mailboxes started in %d leases, want %d", got, leases, want)
			}
			time.Sleep(slotLease) //nolint:forbidigo // advances the synctest clock
		}
		close(unblock)
		synctest.Wait()
		if started.Load() != burst || d.free != d.slots {
			t.Errorf("%d of %d mailboxes ran, and %d of %d slots are free", started.Load(), burst, d.free, d.slots)
		}
	})
}

func TestDispatcherDoesNotCountBlockedMailboxes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, unblock := newDispatcher(), make(chan struct{})
		defer close(unblock)
		for range 4 * d.slots {
			d.Schedule(func() { <-unblock })
		}
		time.Sleep(time.Second) //nolint:forbidigo // advances the synctest clock
		start, done := time.Now(), make(chan struct{})
		for range 1000 {
			d.Schedule(func() { done <- struct{}{} })
			<-done
		}
		if delay := time.Since(start); delay > slotLease {
			t.Errorf("1,000 activations waited %v of simulated time in total, want at most %v", delay, slotLease)
		}
	})
}
