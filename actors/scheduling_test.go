package actors

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Continuously busy actors do not starve another actor, even if they outnumber the CPUs.
func TestBusyActorsDoNotStarveOtherActors(t *testing.T) {
	s := NewSystem(Options{Fatal: func(name string, cause any, _ []byte) { panic(cause) }})
	defer s.Shutdown()
	var stop atomic.Bool
	for i := range 8 * runtime.GOMAXPROCS(0) {
		var self Address
		started := make(chan struct{})
		self, err := s.Spawn(fmt.Sprint("busy-", i), actorFunc(func([]any) {
			<-started
			if !stop.Load() {
				self.Send(1)
			}
		}))
		if err != nil {
			t.Fatal(err)
		}
		close(started)
		self.Send(1)
	}
	seen := make(chan struct{})
	idle, err := s.Spawn("calm", actorFunc(func([]any) { close(seen) }))
	if err != nil {
		t.Fatal(err)
	}
	idle.Send(1)
	select {
	case <-seen:
	case <-time.After(polltest.HangTimeout):
		t.Error("actor was starved by busy actors")
	}
	stop.Store(true)
}

// actorFunc adapts a batch handler function to Actor.
type actorFunc func([]any)

func (f actorFunc) HandleBatch(messages []any) { f(messages) }

func (f actorFunc) Stopped() {}

// BenchmarkBurst wakes hundreds of actors simultaneously, as a tick does. Each uses about as much
// stack as a replica.
func BenchmarkBurst(b *testing.B) {
	s := NewSystem(Options{})
	defer s.Shutdown()
	var pending sync.WaitGroup
	all := make([]Address, 333)
	for i := range all {
		a, err := s.Spawn(fmt.Sprint("actor-", i), actorFunc(func(messages []any) {
			growStack(40)
			pending.Add(-len(messages))
		}))
		if err != nil {
			b.Fatal(err)
		}
		all[i] = a
	}
	b.ReportAllocs()
	for b.Loop() {
		pending.Add(len(all))
		for _, a := range all {
			a.Send(1)
		}
		pending.Wait()
	}
}

// growStack recurses n times to consume stack space.
func growStack(n int) byte {
	var frame [64]byte
	if n > 0 {
		frame[n%len(frame)] = growStack(n - 1)
	}
	return frame[0]
}
