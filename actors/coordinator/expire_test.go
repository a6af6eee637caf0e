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
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// offsetClock advances both the wall and monotonic clocks by an adjustable offset.
type offsetClock struct {
	actors.Goroutines
	offset atomic.Int64
}

// Now implements actors.Runtime.
func (c *offsetClock) Now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())) }

// A member whose heartbeat is queued must survive a mailbox batch that outlasts its session.
func TestSlowBatchDoesNotExpireMember(t *testing.T) {
	const session = 45_000
	l, clock := newTestNode(t), &offsetClock{}
	ref := l.openLeader(toyTopic, toyRaftGroup, toyReplica)
	h := New(Kind[*counters]{
		Name: "counters", Topic: toyTopic, New: newCounters, Partition: func(string, int) int32 { return 0 },
	}, Options{
		Host: l.system, Runtime: clock, Image: func() *metadata.Image { return l.image },
		Replica: func(storage.RaftGroupID) *replica.Ref { return ref }, Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(h.Close)
	var expired atomic.Bool
	rejection, processed := func(err *protocol.Error) { t.Error(err) }, make(chan struct{})
	heartbeat := func(now int64, c *counters) {
		c.setAlarm("member", now+session, func(err *kerr.Error) { expired.Store(err == nil) })
	}
	h.Do("member", heartbeat, rejection)
	h.Do("other", func(int64, *counters) {
		h.Do("member", func(now int64, c *counters) {
			heartbeat(now, c)
			close(processed)
		}, rejection)
		clock.offset.Add(int64(60 * time.Second))
	}, rejection)
	polltest.Receive(t, "waiting for the heartbeat", processed)
	if expired.Load() {
		t.Error("member expired despite a queued heartbeat")
	}
}

// wallJumpClock shifts the wall clock but not the monotonic clock.
type wallJumpClock struct {
	actors.Goroutines
	offset atomic.Int64
}

// Now implements actors.Runtime. It uses unsafe because package time cannot shift only one clock.
func (c *wallJumpClock) Now() time.Time {
	by := c.offset.Load()
	now := time.Now().Add(time.Duration(by))
	(*struct{ wall, monotonic int64 })(unsafe.Pointer(&now)).monotonic -= by
	return now
}

// A session started in the same mailbox batch as a forward clock jump has the normal duration.
func TestClockJumpDoesNotExtendSession(t *testing.T) {
	const session = 45_000
	l, clock := newTestNode(t), &wallJumpClock{}
	h := hostCounters(l, l.openLeader(toyTopic, toyRaftGroup, toyReplica), 0)
	h.options.Runtime = clock
	rejection, remaining := func(err *protocol.Error) { t.Error(err) }, make(chan int64, 1)
	heartbeat := func(now int64, c *counters) {
		c.setAlarm("member", now+session, func(*kerr.Error) {})
		h.Do("member", func(now int64, c *counters) { remaining <- c.alarms["member"].at - now }, rejection)
	}
	h.Do("member", func(int64, *counters) { // These two commands share a mailbox batch.
		h.Do("member", func(int64, *counters) { clock.offset.Store(int64(time.Hour)) }, rejection)
		h.Do("member", heartbeat, rejection)
	}, rejection)
	select {
	case ms := <-remaining:
		if ms > session+minClockJumpMillis {
			t.Errorf("remaining session = %d ms, want at most %d", ms, session)
		}
	case <-time.After(polltest.HangTimeout):
		t.Fatal("timed out waiting for the command")
	}
}
