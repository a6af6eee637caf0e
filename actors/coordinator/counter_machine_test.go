package coordinator

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// counters is a minimal state machine with one counter per key.
type counters struct {
	coordination.Uncommitted
	writer coordination.Writer
	memory coordination.Account
	counts map[string]int64
	alarms map[string]alarm // by key
	loaded int64            // session start time supplied after loading
}

// alarm is a response scheduled for a deadline.
type alarm struct {
	at    int64
	reply func(*kerr.Error)
}

func newCounters(b coordination.Budget) *counters {
	c := &counters{memory: coordination.NewAccount(b), counts: make(map[string]int64), alarms: make(map[string]alarm)}
	c.writer = coordination.NewWriter(&c.Uncommitted, &c.memory, c.decode, 0)
	return c
}

// counterChange sets a counter. Zero deletes it.
type counterChange struct {
	in    *counters
	key   string
	count int64
}

func (c *counters) decode(_ coordination.Producer, r coordination.Record) (coordination.Change, error) {
	change := &counterChange{in: c, key: string(r.Key)}
	switch len(r.Value) {
	case 0:
	case 8:
		change.count = int64(binary.BigEndian.Uint64(r.Value))
	default:
		return nil, fmt.Errorf("invalid counter value: got %d bytes, want 0 or 8", len(r.Value))
	}
	return change, nil
}

func (c *counterChange) Key() string { return c.key }

func (c *counterChange) Record() coordination.Record {
	r := coordination.Record{Key: []byte(c.key)}
	if c.count != 0 {
		r.Value = binary.BigEndian.AppendUint64(nil, uint64(c.count))
	}
	return r
}

func (c *counterChange) Apply() {
	before := c.in.counts[c.key]
	c.in.memory.Charge(c.key, c.count-before)
	if c.in.counts[c.key] = c.count; c.count == 0 {
		delete(c.in.counts, c.key)
	}
}

// add increments a counter and passes the committed value to done.
func (c *counters) add(key string, n int64, done func(int64, *kerr.Error)) {
	change := &counterChange{in: c, key: key, count: c.counts[key] + n}
	if err := c.writer.Write(key, []coordination.Record{change.Record()}); err != nil {
		done(0, err)
		return
	}
	count := c.counts[key]
	c.AfterCommit(key, func(err *kerr.Error) { done(count, err) })
}

// setAlarm schedules reply for the given time.
func (c *counters) setAlarm(key string, at int64, reply func(*kerr.Error)) {
	c.alarms[key] = alarm{at, reply}
}

func (c *counters) Replay(by coordination.Producer, r coordination.Record) error {
	return c.writer.Replay(by, r)
}
func (c *counters) OnLoaded(now int64) { c.loaded = now }

func (c *counters) ShiftDeadlines(by int64) {
	for key, a := range c.alarms {
		a.at += by
		c.alarms[key] = a
	}
}

func (c *counters) NextDeadline() (next int64) {
	for _, a := range c.alarms {
		if next == 0 || a.at < next {
			next = a.at
		}
	}
	return next
}

func (c *counters) Expire(now int64) {
	for key, a := range c.alarms {
		if a.at <= now {
			delete(c.alarms, key)
			a.reply(nil)
		}
	}
}

// ApplyRetention deletes one counter.
func (c *counters) ApplyRetention(int64) (more bool) {
	for key := range c.counts {
		_ = c.writer.Write(key, []coordination.Record{{Key: []byte(key)}})
		break
	}
	return len(c.counts) > 0
}

func (c *counters) Abandon(cause *kerr.Error) {
	c.Uncommitted.Abandon(cause)
	for _, a := range c.alarms {
		a.reply(cause)
	}
	c.memory.Close()
}

const (
	toyTopic                 = "__counters"
	toyRaftGroup, toyReplica = storage.RaftGroupID(301), storage.ReplicaID(2 << 33)
)

// hostCounters starts a Host for counters on l.
func hostCounters(l *testNode, ref *replica.Ref, retention time.Duration) *Host[*counters] {
	h := New(Kind[*counters]{
		Name: "counters", Topic: toyTopic, New: newCounters, Retention: retention, BatchBytes: 64,
		Partition: func(key string, partitions int) int32 { return int32(len(key) % partitions) },
	}, Options{
		Host: l.system, Runtime: actors.Goroutines{}, Image: func() *metadata.Image { return l.image },
		Replica: func(s storage.RaftGroupID) *replica.Ref {
			if s != toyRaftGroup {
				return nil
			}
			return ref
		},
		Logger: slog.New(slog.DiscardHandler),
	})
	l.t.Cleanup(h.Close)
	return h
}

// incrementCounter adds n to a counter and returns the committed value.
func incrementCounter(t *testing.T, h *Host[*counters], key string, n int64) int64 {
	t.Helper()
	type outcome struct {
		count int64
		err   error
	}
	results := make(chan outcome, 1)
	h.Do(key, func(_ int64, c *counters) {
		c.add(key, n, func(count int64, err *kerr.Error) {
			if err != nil {
				results <- outcome{err: err}
				return
			}
			results <- outcome{count: count}
		})
	}, func(err *protocol.Error) { results <- outcome{err: err} })
	select {
	case o := <-results:
		if o.err != nil {
			t.Fatal(o.err)
		}
		return o.count
	case <-time.After(polltest.HangTimeout):
		t.Fatal("timed out waiting for the response")
		return 0
	}
}

// Host is independent of consumer groups. Writes, loading, timers, retention and shutdown work for
// a second kind, which has a separate memory budget.
func TestHostRunsCustomStateMachine(t *testing.T) {
	o := newGroupFixture(t)
	groups := o.newHost()
	ref := o.testNode.openLeader(toyTopic, toyRaftGroup, toyReplica)
	toys := hostCounters(o.testNode, ref, 0)
	commitOffset(t, groups, 5)
	for i := range int64(10) {
		if got := incrementCounter(t, toys, "a", 1); got != i+1 {
			t.Fatalf("the count is %d, want %d", got, i+1)
		}
	}
	if toys.Bytes() != 10 || groups.Bytes() == 10 {
		t.Errorf("counters take %d bytes, groups %d", toys.Bytes(), groups.Bytes())
	}

	fired := make(chan *kerr.Error, 2)
	toys.Do("a", func(now int64, c *counters) { c.setAlarm("a", now+1, func(err *kerr.Error) { fired <- err }) },
		func(err *protocol.Error) { fired <- err.Kafka })
	if err := <-fired; err != nil {
		t.Errorf("alarm failed: %v", err)
	}
	toys.Do("a", func(now int64, c *counters) { c.setAlarm("a", now+1e9, func(err *kerr.Error) { fired <- err }) },
		func(err *protocol.Error) { fired <- err.Kafka })
	toys.Close()
	if err := <-fired; err != kerr.NotCoordinator {
		t.Errorf("waiter on stopped coordinator: got %v, want NOT_COORDINATOR", err)
	}
	if toys.Bytes() != 0 {
		t.Errorf("leaked %d bytes", toys.Bytes())
	}

	toys = hostCounters(o.testNode, ref, 0)
	if got := incrementCounter(t, toys, "a", 1); got != 11 {
		t.Errorf("count after restart = %d, want 11", got)
	}
	toys.Close()
	toys = hostCounters(o.testNode, ref, time.Millisecond)
	for end := polltest.Deadline(); ; {
		if got := incrementCounter(t, toys, "a", 1); got == 1 {
			break // retention deleted the previous count
		}
		if time.Now().After(end) {
			t.Fatal("retention is not applied")
		}
	}
	if at := committedOffset(t, groups); at != 5 {
		t.Errorf("group offset = %d, want 5", at)
	}
}

func TestRetentionResumesBeforeNextPeriod(t *testing.T) {
	l := newTestNode(t)
	h := hostCounters(l, l.openLeader(toyTopic, toyRaftGroup, toyReplica), time.Hour)
	incrementCounter(t, h, "a", 1)
	incrementCounter(t, h, "b", 1)
	h.runRetention()
	polltest.Until(t, "both counters are deleted", func() bool { return h.Bytes() == 0 })
}

// Writes are split according to Kind.BatchBytes.
func TestKindBatchBytes(t *testing.T) {
	l := newTestNode(t)
	ref := l.openLeader(toyTopic, toyRaftGroup, toyReplica)
	toys := hostCounters(l, ref, 0)
	incrementCounter(t, toys, "key", 1)
	before := ref.View().HighWatermark
	done := make(chan struct{})
	toys.Do("key", func(_ int64, c *counters) {
		for range 9 {
			c.add("key", 1, func(int64, *kerr.Error) {})
		}
		c.AfterCommitAll(func(*kerr.Error) { close(done) })
	}, func(err *protocol.Error) { t.Error(err); close(done) })
	<-done
	chunks, err := ref.View().Read(before, logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: before + 9})
	if err != nil {
		t.Fatal(err)
	}
	batches := 0
	for _, chunk := range chunks {
		batches += len(splitBatches(t, chunk))
	}
	if batches != 9 { // each is more than half of 64 bytes
		t.Errorf("got %d batches, want 9", batches)
	}
}
