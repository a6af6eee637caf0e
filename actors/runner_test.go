package actors

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
)

// goroutineProbe is an actor that reports the goroutine on which it runs.
type goroutineProbe struct {
	Address
	names chan string
}

func spawnProbe(t *testing.T) goroutineProbe {
	t.Helper()
	s, names := NewSystem(Options{}), make(chan string)
	a, err := s.Spawn("probe", actorFunc(func([]any) {
		buf := make([]byte, 64)
		name, _, _ := strings.Cut(string(buf[:runtime.Stack(buf, false)]), "[")
		names <- name + "["
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Shutdown)
	return goroutineProbe{a, names}
}

// activate runs the actor n times, pausing after each, and returns the name of its last goroutine.
func (p goroutineProbe) activate(n int, pause time.Duration) (name string) {
	for range n {
		p.Send(1)
		name = <-p.names
		time.Sleep(pause) //nolint:forbidigo // advances the synctest clock
		synctest.Wait()
	}
	return name
}

func goroutineExists(name string) bool {
	synctest.Wait()
	buf := make([]byte, 4<<20)
	return strings.Contains(string(buf[:runtime.Stack(buf, true)]), name)
}

func TestActiveMailboxKeepsGoroutineUntilInactiveOrStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := spawnProbe(t)
		first := p.activate(activeAfter, time.Millisecond)
		if last := p.activate(60, time.Second); last != first || !goroutineExists(first) {
			t.Errorf("the active mailbox moved from %q to %q", first, last)
		}
		if goroutineExists(p.activate(1, 2*releaseInterval)) {
			t.Error("the inactive mailbox still has a goroutine")
		}
		second := p.activate(activeAfter, time.Millisecond)
		if !goroutineExists(second) {
			t.Error("the mailbox did not become active again")
		}
		if stop(p.Address); goroutineExists(second) {
			t.Error("the stopped actor still has a goroutine")
		}
	})
}

func TestPeriodicMaintenanceLeavesNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := spawnProbe(t)
		defer stop(p.Address)
		for round := range 10 {
			if goroutineExists(p.activate(activeAfter/2, time.Millisecond)) {
				t.Fatalf("round %d left a goroutine", round)
			}
			p.activate(1, 2*maxPause)
		}
	})
}

func TestGarbageCollectionDoesNotShrinkActiveStack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &runner{dispatcher: newDispatcher()}
		defer r.stop()
		stackAddress := func(depth int) (address uintptr) {
			r.Schedule(func() {
				local := growStack(depth)
				address = uintptr(unsafe.Pointer(&local))
			})
			synctest.Wait()
			return address
		}
		for range activeAfter {
			stackAddress(64)
		}
		before := stackAddress(0)
		runtime.GC()
		if stackAddress(0) != before {
			t.Error("the garbage collector moved the stack")
		}
	})
}
