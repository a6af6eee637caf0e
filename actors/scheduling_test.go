package actors

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Continuously busy actors do not starve another actor, even if they outnumber the CPUs.
func TestBusyActorsDoNotStarveOtherActors(t *testing.T) {
	s := NewSystem(Options{Fatal: func(name string, cause any, _ []byte) { panic(cause) }})
	defer s.Shutdown()
	var stop atomic.Bool
	for i := range 8 * runtime.GOMAXPROCS(0) {
		var self Address
		begun := make(chan struct{})
		self, err := s.Spawn(fmt.Sprint("busy-", i), turning(func([]any) {
			<-begun
			if !stop.Load() {
				self.Send(1)
			}
		}))
		if err != nil {
			t.Fatal(err)
		}
		close(begun)
		self.Send(1)
	}
	seen := make(chan struct{})
	calm, err := s.Spawn("calm", turning(func([]any) { close(seen) }))
	if err != nil {
		t.Fatal(err)
	}
	calm.Send(1)
	select {
	case <-seen:
	case <-time.After(time.Minute):
		t.Error("an actor got no turn among others that always had something to do")
	}
	stop.Store(true)
}

// turning is an actor that only turns.
type turning func([]any)

func (f turning) Turn(messages []any) { f(messages) }

func (f turning) Stopped() {}

// BenchmarkBurst wakes hundreds of actors at once, as a tick does, each for a turn that goes as
// deep as a replica's.
func BenchmarkBurst(b *testing.B) {
	s := NewSystem(Options{})
	defer s.Shutdown()
	var turns sync.WaitGroup
	all := make([]Address, 333)
	for i := range all {
		a, err := s.Spawn(fmt.Sprint("actor-", i), turning(func(messages []any) {
			deep(40)
			turns.Add(-len(messages))
		}))
		if err != nil {
			b.Fatal(err)
		}
		all[i] = a
	}
	b.ReportAllocs()
	for b.Loop() {
		turns.Add(len(all))
		for _, a := range all {
			a.Send(1)
		}
		turns.Wait()
	}
}

// deep needs a stack of some KiB.
func deep(n int) byte {
	var room [64]byte
	if n > 0 {
		room[n%len(room)] = deep(n - 1)
	}
	return room[0]
}
