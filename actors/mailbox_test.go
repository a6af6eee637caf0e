package actors

import (
	"errors"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// recordingActor records its messages, and panics on a message that is an error.
type recordingActor struct {
	mu      sync.Mutex
	got     []any
	stopped int
}

func (a *recordingActor) HandleBatch(messages []any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, v := range messages {
		if err, ok := v.(error); ok {
			panic(err)
		}
		a.got = append(a.got, v)
	}
}

func (a *recordingActor) Stopped() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stopped++
}

// A panic invalidates the actor's state, so the actor must not run again even if Fatal returns.
func TestActorReceivesNoMessagesAfterPanic(t *testing.T) {
	fatal := make(chan any, 10)
	s := NewSystem(Options{Fatal: func(_ string, cause any, _ []byte) { fatal <- cause }})
	defer s.Shutdown()
	m := &recordingActor{}
	a, err := s.Spawn("moody", m)
	if err != nil {
		t.Fatal(err)
	}
	a.Send(1)
	a.Send(errors.New("boom"))
	<-fatal
	a.Send(2)
	stop(a)
	for _, v := range m.got {
		if v == 2 {
			t.Fatal("actor processed a message after panicking")
		}
	}
	if len(fatal) != 0 {
		t.Fatalf("unexpected second panic: %v", <-fatal)
	}
}

func TestStopTwiceAndSendAfterwards(t *testing.T) {
	s := NewSystem(Options{Fatal: func(_ string, cause any, _ []byte) { t.Error(cause) }})
	defer s.Shutdown()
	m := &recordingActor{}
	a, err := s.Spawn("twice", m)
	if err != nil {
		t.Fatal(err)
	}
	a.Send(1)
	stop(a)
	stop(a)
	a.Send(2)
	if len(m.got) != 1 || m.stopped != 1 {
		t.Fatalf("got %v, stopped %d times", m.got, m.stopped)
	}
}

// echoActor returns each message to the sender, so that every batch starts from an idle mailbox.
type echoActor struct{ back chan any }

func (a *echoActor) HandleBatch(messages []any) {
	for _, m := range messages {
		a.back <- m
	}
}
func (*echoActor) Stopped() {}

func TestMailboxLosesNoWakeup(t *testing.T) {
	s := NewSystem(Options{Fatal: func(_ string, cause any, _ []byte) { t.Error(cause) }})
	defer s.Shutdown()
	p := &echoActor{make(chan any)}
	a, err := s.Spawn("pinger", p)
	if err != nil {
		t.Fatal(err)
	}
	limit := time.After(polltest.HangTimeout)
	for n := range 20_000 {
		a.Send(n)
		select {
		case got := <-p.back:
			if got != n {
				t.Fatalf("got %v, want %d", got, n)
			}
		case <-limit:
			t.Fatalf("message %d did not wake the actor", n)
		}
	}
	stop(a)
}

func TestIdleActorMemoryUsage(t *testing.T) {
	s := NewSystem(Options{Fatal: func(_ string, cause any, _ []byte) { t.Error(cause) }})
	defer s.Shutdown()
	const actors = 8000 // enough to fill the registry's shards
	keep := make([]Address, 0, actors)
	routines := runtime.NumGoroutine()
	before := liveHeapBytes()
	for n := range actors {
		a, err := s.Spawn("idle-"+strconv.Itoa(n), &sink{})
		if err != nil {
			t.Fatal(err)
		}
		a.Send(n)
		keep = append(keep, a)
	}
	polltest.Until(t, "all actors to be idle", func() bool { return runtime.NumGoroutine() <= routines })
	each := (liveHeapBytes() - before) / actors
	t.Logf("%d bytes per idle actor", each)
	if each > 1536 {
		t.Errorf("idle actor uses %d bytes, want at most 1536", each)
	}
	runtime.KeepAlive(keep)
}

// noopInvoker discards all messages.
type noopInvoker struct{ actor.MessageInvoker }

func (noopInvoker) InvokeUserMessage(any)   {}
func (noopInvoker) InvokeSystemMessage(any) {}

func TestMailboxReleasesLargeQueueAfterBurst(t *testing.T) {
	m := &mailbox{}
	m.RegisterHandlers(noopInvoker{}, actor.NewSynchronizedDispatcher(1))
	m.scheduled.Store(true) // prevent delivery while queueing
	for n := range 100_000 {
		m.PostUserMessage(n)
	}
	m.run()
	if cap(m.user) > maxIdleQueueCapacity || cap(m.spare) > maxIdleQueueCapacity {
		t.Fatalf("retained queue capacities are %d and %d, want at most maxIdleQueueCapacity",
			cap(m.user), cap(m.spare))
	}
	if m.UserMessageCount() != 0 {
		t.Fatal("mailbox is not empty")
	}
}

func liveHeapBytes() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
