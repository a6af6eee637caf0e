package coordinator

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// ahead is a runtime whose clocks are ahead, by more and more.
type ahead struct {
	actors.Goroutines
	by atomic.Int64
}

// Now implements actors.Runtime.
func (r *ahead) Now() time.Time { return time.Now().Add(time.Duration(r.by.Load())) }

// Whoever is heard of while a turn takes longer than a session is there still: what it sent lies in
// the mailbox until the next turn.
func TestNobodyExpiresWhoWasHeardDuringALongTurn(t *testing.T) {
	const session = 45_000
	l, clock := newLed(t), &ahead{}
	ref := l.lead(toyTopic, toyRaftGroup, toyReplica)
	h := New(Kind[*counters]{
		Name: "counters", Topic: toyTopic, New: newCounters, Partition: func(string, int) int32 { return 0 },
	}, Options{
		Host: l.system, Runtime: clock, Image: func() *metadata.Image { return l.image },
		Replica: func(storage.RaftGroupID) *replica.Ref { return ref }, Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(h.Close)
	var expired atomic.Bool
	refused, heard := func(err *protocol.Error) { t.Error(err) }, make(chan struct{})
	hear := func(now int64, c *counters) {
		c.ring("member", now+session, func(err *kerr.Error) { expired.Store(err == nil) })
	}
	h.Do("member", hear, refused)
	h.Do("other", func(int64, *counters) {
		h.Do("member", func(now int64, c *counters) {
			hear(now, c)
			close(heard)
		}, refused)
		clock.by.Add(int64(60 * time.Second))
	}, refused)
	select {
	case <-heard:
	case <-time.After(answeredWithin):
		t.Fatal("nobody answers")
	}
	if expired.Load() {
		t.Error("a member was removed whose heartbeat had come")
	}
}

// settable is a runtime whose clock on the wall is set, and not the one that it measures by.
type settable struct {
	actors.Goroutines
	by atomic.Int64
}

// Now implements actors.Runtime. Package time has no way to move one of a reading's two clocks.
func (r *settable) Now() time.Time {
	by := r.by.Load()
	now := time.Now().Add(time.Duration(by))
	(*struct{ wall, monotonic int64 })(unsafe.Pointer(&now)).monotonic -= by
	return now
}

// A session that begins in the turn in which the clock is set forward is as long as any other.
func TestAClockSetWithinATurnLengthensNoSession(t *testing.T) {
	const session = 45_000
	l, clock := newLed(t), &settable{}
	h := hostCounters(l, l.lead(toyTopic, toyRaftGroup, toyReplica), 0)
	h.options.Runtime = clock
	refused, left := func(err *protocol.Error) { t.Error(err) }, make(chan int64, 1)
	hear := func(now int64, c *counters) {
		c.ring("member", now+session, func(*kerr.Error) {})
		h.Do("member", func(now int64, c *counters) { left <- c.alarms["member"].at - now }, refused)
	}
	h.Do("member", func(int64, *counters) { // these two come in one turn
		h.Do("member", func(int64, *counters) { clock.by.Store(int64(time.Hour)) }, refused)
		h.Do("member", hear, refused)
	}, refused)
	select {
	case ms := <-left:
		if ms > session+setBy {
			t.Errorf("%d ms are left of a session of %d", ms, session)
		}
	case <-time.After(answeredWithin):
		t.Fatal("nobody answers")
	}
}
