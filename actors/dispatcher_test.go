package actors

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// activateNew schedules run as the first activation of a new mailbox.
func activateNew(d *dispatcher, run func()) { (&runner{dispatcher: d}).Schedule(run) }

func TestDispatcherPacesBursts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const burst = 10_000
		d, unblock := newDispatcher(), make(chan struct{})
		var started atomic.Int64
		for range burst {
			activateNew(d, func() { started.Add(1); <-unblock })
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
			activateNew(d, func() { <-unblock })
		}
		time.Sleep(time.Second) //nolint:forbidigo // advances the synctest clock
		start, done := time.Now(), make(chan struct{})
		for range 1000 {
			activateNew(d, func() { done <- struct{}{} })
			<-done
		}
		if delay := time.Since(start); delay > slotLease {
			t.Errorf("1,000 activations waited %v of simulated time in total, want at most %v", delay, slotLease)
		}
	})
}

type priorityActor struct{ actorFunc }

func (priorityActor) HasPriority() bool { return true }

func TestPriorityActorBypassesBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, unblock, handled := NewSystem(Options{}), make(chan struct{}), make(chan struct{})
		defer s.Shutdown()
		a, err := s.Spawn("metadata", priorityActor{func([]any) { close(handled) }})
		if err != nil {
			t.Fatal(err)
		}
		for range 100 * s.dispatcher.slots {
			activateNew(s.dispatcher, func() { <-unblock })
		}
		time.Sleep(10 * slotLease) //nolint:forbidigo // advances the synctest clock
		a.Send(1)
		<-handled
		if got := s.MailboxDelay(); got != 10*slotLease {
			t.Errorf("mailbox delay after the priority actor ran = %v, want %v", got, 10*slotLease)
		}
		close(unblock)
		synctest.Wait()
		if got := s.MailboxDelay(); got != 0 {
			t.Errorf("mailbox delay without a backlog = %v, want 0", got)
		}
	})
}

type urgentActor struct{ actorFunc }

func (urgentActor) IsUrgent() bool { return true }

func TestUrgentActorReceivesNextSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, unblock, handled := NewSystem(Options{}), make(chan struct{}), make(chan struct{})
		defer s.Shutdown()
		defer close(unblock)
		a, err := s.Spawn("candidate", urgentActor{func([]any) { close(handled) }})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for range 100 * s.dispatcher.slots {
			activateNew(s.dispatcher, func() { <-unblock })
		}
		start := time.Now()
		a.Send(1)
		if <-handled; time.Since(start) > slotLease {
			t.Errorf("the actor waited %v of simulated time, want at most %v", time.Since(start), slotLease)
		}
	})
}
