package actors

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// collector counts messages and verifies per-sender ordering.
type collector struct {
	t       *testing.T
	last    map[int]int
	count   atomic.Int64
	batches atomic.Int64
	running atomic.Bool
	stopped bool
}

type sequencedMessage struct{ sender, n int }

func (c *collector) HandleBatch(messages []any) {
	if c.running.Swap(true) {
		c.t.Error("HandleBatch called concurrently")
	}
	defer c.running.Store(false)
	c.batches.Add(1)
	for _, m := range messages {
		v := m.(sequencedMessage)
		if c.last[v.sender] != v.n-1 {
			c.t.Errorf("sender %d: %d after %d", v.sender, v.n, c.last[v.sender])
		}
		c.last[v.sender] = v.n
	}
	c.count.Add(int64(len(messages)))
}

func (c *collector) Stopped() { c.stopped = true }

func stop(a Address) {
	done := make(chan struct{})
	a.Stop(func() { close(done) })
	<-done
}

func TestMessagesDeliveredOnceInOrder(t *testing.T) {
	s := NewSystem(Options{Fatal: func(_ string, cause any, _ []byte) { t.Error(cause) }})
	defer s.Shutdown()
	c := &collector{t: t, last: map[int]int{}}
	a, err := s.Spawn("collector", c)
	if err != nil {
		t.Fatal(err)
	}
	const senders, each = 8, 5000
	var all sync.WaitGroup
	for sender := range senders {
		all.Go(func() {
			for n := range each {
				a.Send(sequencedMessage{sender, n + 1})
			}
		})
	}
	all.Wait()
	stop(a)
	if got := c.count.Load(); got != senders*each {
		t.Fatalf("got %d messages, want %d", got, senders*each)
	}
	if !c.stopped {
		t.Fatal("Stopped was not called")
	}
	t.Logf("%d messages in %d batches", c.count.Load(), c.batches.Load())
}

func TestActorNameReusableAfterStop(t *testing.T) {
	s := NewSystem(Options{Fatal: func(_ string, cause any, _ []byte) { t.Error(cause) }})
	defer s.Shutdown()
	for range 20 {
		c := &collector{t: t, last: map[int]int{}}
		a, err := s.Spawn("again", c)
		if err != nil {
			t.Fatal(err)
		}
		a.Send(sequencedMessage{1, 1})
		stop(a)
		if c.count.Load() != 1 {
			t.Fatal("the message was lost")
		}
	}
}

type panickingActor struct{}

func (panickingActor) HandleBatch([]any) { panic("boom") }
func (panickingActor) Stopped()          {}

func TestActorPanicCallsFatal(t *testing.T) {
	caught := make(chan any, 1)
	s := NewSystem(Options{Fatal: func(name string, cause any, _ []byte) { caught <- name + ": " + cause.(string) }})
	defer s.Shutdown()
	a, err := s.Spawn("bomb", panickingActor{})
	if err != nil {
		t.Fatal(err)
	}
	a.Send(1)
	if got := <-caught; got != "bomb: boom" {
		t.Fatalf("Fatal got %v, want bomb: boom", got)
	}
}

func BenchmarkSend(b *testing.B) {
	s := NewSystem(Options{Fatal: func(string, any, []byte) {}})
	defer s.Shutdown()
	n := &sink{}
	a, _ := s.Spawn("sink", n)
	var m any = &struct{}{}
	b.ReportAllocs()
	for b.Loop() {
		a.Send(m)
	}
	stop(a)
}

type sink struct{ n int }

func (s *sink) HandleBatch(m []any) { s.n += len(m) }
func (s *sink) Stopped()            {}

// countingPanicActor panics on every batch and counts calls to its methods.
type countingPanicActor struct{ called atomic.Int64 }

func (a *countingPanicActor) HandleBatch([]any) {
	a.called.Add(1)
	panic("boom")
}

func (a *countingPanicActor) Stopped() { a.called.Add(1) }

// If Fatal returns, the actor is not called again, requests to it fail, and Stop still completes.
func TestPanickedActorFailsRequests(t *testing.T) {
	panics := make(chan any, 1)
	s := NewSystem(Options{Fatal: func(_ string, cause any, _ []byte) { panics <- cause }})
	defer s.Shutdown()
	f := &countingPanicActor{}
	a, err := s.Spawn("fragile", f)
	if err != nil {
		t.Fatal(err)
	}
	var responses atomic.Int64
	a.Send(&countingRequest{new(atomic.Int64)})
	<-panics
	a.Send(&countingRequest{&responses})
	stop(a)
	polltest.Until(t, "OnUndelivered", func() bool { return responses.Load() == 1 })
	if n := f.called.Load(); n != 1 {
		t.Errorf("actor was called %d times, want 1", n)
	}
}

// panicOnStopActor panics in Stopped.
type panicOnStopActor struct{}

func (panicOnStopActor) HandleBatch([]any) {}
func (panicOnStopActor) Stopped()          { panic("boom") }

// Stop callbacks and requests complete even if Stopped panics.
func TestStopCompletesIfStoppedPanics(t *testing.T) {
	panics := make(chan any, 1)
	s := NewSystem(Options{Fatal: func(_ string, cause any, _ []byte) { panics <- cause }})
	defer s.Shutdown()
	a, err := s.Spawn("clumsy", panicOnStopActor{})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	a.Stop(func() { close(ended) })
	if got := <-panics; got != "boom" {
		t.Errorf("Fatal got %v, want boom", got)
	}
	polltest.Receive(t, "waiting for the Stop callback", ended)
	var responses atomic.Int64
	a.Send(&countingRequest{&responses})
	polltest.Until(t, "OnUndelivered", func() bool { return responses.Load() == 1 })
}
