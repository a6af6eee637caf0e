package coordinator

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// newCommitRequest commits the same offset for the given number of partitions.
func newCommitRequest(partitions int, at int64) *kmsg.OffsetCommitRequest {
	r := kmsg.NewPtrOffsetCommitRequest()
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic = "t"
	for p := range partitions {
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset = int32(p), at
		topic.Partitions = append(topic.Partitions, part)
	}
	r.Version, r.Group, r.Generation, r.Topics = 9, "group", -1, append(r.Topics, topic)
	return r
}

func largeTopicLookup(string) ([16]byte, int) { return [16]byte{1}, 1_000_000 }

// Concurrent commits that exceed the entry size limit are split, and all succeed.
func TestLargeWriteBatchIsSplit(t *testing.T) {
	longtest.Require(t)
	o := newGroupFixture(t)
	c := o.newHost()
	const members, partitions = 100, 400
	name := strings.Repeat("g", 1000) // each record repeats it: 40 MB
	codes := make(chan int16, members)
	// Submit all commits in one mailbox batch.
	if rejection := runCommand(t, c, func(now int64, machine *group.Coordinator) {
		for m := range members {
			r := newCommitRequest(partitions, int64(m))
			r.Group = name
			machine.Commit(now, r, largeTopicLookup, func(r kmsg.Response) {
				codes <- r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
			})
		}
	}); rejection != nil {
		t.Fatal(rejection)
	}
	for range members {
		select {
		case code := <-codes:
			if code != 0 {
				t.Fatal(kerr.ErrorForCode(code))
			}
		case <-time.After(polltest.HangTimeout):
			t.Fatal("timed out waiting for commit responses")
		}
	}
	runCommand(t, o.restartHost(c), func(_ int64, machine *group.Coordinator) {
		if at := machine.Fetch(name, "t", [16]byte{1}, []int32{partitions - 1})[0].Offset; at != members-1 {
			t.Errorf("offset after restart = %d, want %d", at, members-1)
		}
	})
}

// An oversized commit fails without affecting other requests.
func TestOversizedCommitRejected(t *testing.T) {
	o := newGroupFixture(t)
	c := o.newHost()
	r := newCommitRequest(coordination.MaxWriteBytes/1000, 1)
	r.Group = strings.Repeat("g", 1000)
	code := make(chan int16, 1)
	if rejection := runCommand(t, c, func(now int64, machine *group.Coordinator) {
		machine.Commit(now, r, largeTopicLookup, func(r kmsg.Response) {
			code <- r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		})
	}); rejection != nil {
		t.Fatal(rejection)
	}
	if got := <-code; got != kerr.InvalidCommitOffsetSize.Code {
		t.Errorf("got %v, want INVALID_COMMIT_OFFSET_SIZE", kerr.ErrorForCode(got))
	}
	commitOffset(t, c, 5)
}

// A failed write restores the state from the log and returns a retriable error.
func TestFailedWriteReloadsState(t *testing.T) {
	o := newGroupFixture(t)
	c := o.newHost()
	commitOffset(t, c, 5)
	o.diskFull.Store(true)
	code := make(chan int16, 1)
	if rejection := runCommand(t, c, func(now int64, machine *group.Coordinator) {
		machine.Commit(now, newCommitRequest(1, 6), largeTopicLookup, func(r kmsg.Response) {
			code <- r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		})
	}); rejection != nil {
		t.Fatal(rejection)
	}
	if got := <-code; got != kerr.NotCoordinator.Code {
		t.Errorf("got %v, want NOT_COORDINATOR", kerr.ErrorForCode(got))
	}
	if at := committedOffset(t, c); at != 5 {
		t.Errorf("offset = %d, want 5", at)
	}
	o.diskFull.Store(false)
	commitOffset(t, c, 7)
	if at := committedOffset(t, c); at != 7 {
		t.Errorf("offset = %d, want 7", at)
	}
}

// Every request completes even if the coordinator stops repeatedly.
func TestRequestsCompleteDuringStop(t *testing.T) {
	o := newGroupFixture(t)
	c := o.newHost()
	var wg sync.WaitGroup
	for g := range 8 {
		wg.Add(1)
		go func() {
			defer wg.Done()
			for i := range 200 {
				responded := make(chan struct{})
				join := kmsg.NewPtrJoinGroupRequest()
				join.Version, join.Group, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis =
					3, fmt.Sprint("group", g, i), 3_600_000, 3_600_000 // longer than the wait below
				join.ProtocolType, join.Protocols = "consumer", []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
				c.Do(join.Group, func(now int64, machine *group.Coordinator) {
					switch i % 3 {
					case 0:
						r := newCommitRequest(1, int64(i))
						machine.Commit(now, r, largeTopicLookup, func(kmsg.Response) { close(responded) })
					case 1:
						machine.Classic.Join(now, member.Client{}, join, func(kmsg.Response) { close(responded) })
					default:
						machine.AfterCommitAll(func(*kerr.Error) { close(responded) })
					}
				}, func(*protocol.Error) { close(responded) })
				select {
				case <-responded:
				case <-time.After(polltest.HangTimeout):
					t.Errorf("group %d: request %d timed out", g, i)
					return
				}
			}
		}()
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
			c.StopCoordinator(raftGroup)
		}
	}
	if n := c.Bytes(); n < 0 {
		t.Errorf("negative memory usage: %d bytes", n)
	}
}

// Offsets expire even if their groups receive no requests.
func TestOffsetsExpireWithoutTraffic(t *testing.T) {
	o := newGroupFixture(t)
	first := o.newHost()
	commitOffset(t, first, 5)
	first.Close()
	if n := first.Bytes(); n != 0 {
		t.Errorf("leaked %d bytes", n)
	}
	o.retentionInterval, o.retention = 10*time.Millisecond, 1

	// Retention can run as soon as the host exists.
	before := o.ref.View().HighWatermark
	c := o.newHost()
	polltest.Until(t, "retention writes to the log", func() bool { return o.ref.View().HighWatermark > before })

	if at := committedOffset(t, c); at != -1 {
		t.Errorf("offset = %d, want -1", at)
	}
}

// Expiration uses cluster time if it is earlier than local time, and pauses while cluster time is
// unknown.
func TestOffsetExpirationUsesClusterTime(t *testing.T) {
	const ahead, unknown, right = 0, 1, 2
	var clock, calls atomic.Int64
	o := newGroupFixture(t)
	o.retentionInterval, o.retention = time.Millisecond, 1
	o.clusterTime = func(now int64) (int64, bool) {
		calls.Add(1)
		if clock.Load() == ahead {
			now -= time.Hour.Milliseconds()
		}
		return now, clock.Load() != unknown
	}
	c := o.newHost()
	commitOffset(t, c, 5)
	before := o.ref.View().HighWatermark

	for _, mode := range []int64{ahead, unknown} {
		clock.Store(mode)
		calls.Store(0)
		polltest.Until(t, "retention runs", func() bool { return calls.Load() > 20 })
		if o.ref.View().HighWatermark != before || committedOffset(t, c) != 5 {
			t.Fatalf("offsets expired prematurely in clock mode %d", mode)
		}
	}
	clock.Store(right)
	polltest.Until(t, "offsets expire", func() bool { return o.ref.View().HighWatermark > before })
}

func TestOffsetExpirationRequiresCurrentMetadata(t *testing.T) {
	var current atomic.Bool
	var failures atomic.Int64
	o := newGroupFixture(t)
	o.retentionInterval, o.retention = time.Millisecond, 1
	o.syncMeta = func() error {
		if current.Load() {
			return nil
		}
		failures.Add(1)
		return kerr.RequestTimedOut
	}
	c := o.newHost()
	commitOffset(t, c, 5)
	failures.Store(0)
	for deadline := time.After(polltest.HangTimeout); committedOffset(t, c) == 5; current.Store(failures.Load() > 20) {
		select {
		case <-deadline:
			t.Fatal("the offset did not expire")
		case <-time.After(time.Millisecond):
		}
	}
	if !current.Load() {
		t.Error("the offset expired although the metadata was stale")
	}
}

// A barrier completes only after all earlier writes commit.
func TestBarrierWaitsForEarlierWrites(t *testing.T) {
	o := newGroupFixture(t)
	c := o.newHost()
	commitOffset(t, c, 5)
	epoch, base := o.ref.View().Epoch, o.ref.View().HighWatermark
	passed := make(chan int64, 1)
	if rejection := runCommand(t, c, func(now int64, machine *group.Coordinator) {
		machine.Commit(now, newCommitRequest(10, 6), largeTopicLookup, func(kmsg.Response) {})
	}); rejection != nil {
		t.Fatal(rejection)
	}
	runCommand(t, c, func(int64, *group.Coordinator) {}) // wait for the previous mailbox batch
	o.ref.Send(&replica.Barrier{Epoch: epoch, Done: func(err *protocol.Error) {
		if err != nil {
			t.Error(err)
		}
		passed <- o.ref.View().HighWatermark
	}})
	if at := <-passed; at < base+10 {
		t.Errorf("passed at %d, want %d", at, base+10)
	}
	rejection := make(chan *protocol.Error, 1)
	o.ref.Send(&replica.Barrier{Epoch: epoch + 1, Done: func(err *protocol.Error) { rejection <- err }})
	if err := <-rejection; err == nil || err.Kafka != kerr.NotLeaderForPartition {
		t.Errorf("wrong epoch: got %v, want NOT_LEADER_OR_FOLLOWER", err)
	}
}

// deferredRuntime passes background work to the test instead of running it.
type deferredRuntime struct {
	actors.Goroutines
	work chan func()
}

func (r *deferredRuntime) Go(f func()) { r.work <- f }

// A load that finishes after its coordinator stops must release its memory.
func TestAbandonedLoadReleasesMemory(t *testing.T) {
	o := newGroupFixture(t)
	first := o.newHost()
	commitOffset(t, first, 7)
	c, runtime := o.restartHost(first), &deferredRuntime{work: make(chan func(), 1)}
	c.options.Runtime = runtime
	rejection := make(chan struct{})
	c.Do("group", func(int64, *group.Coordinator) {}, func(*protocol.Error) { close(rejection) })
	load := <-runtime.work
	c.StopCoordinator(raftGroup)
	<-rejection
	if load(); c.Bytes() != 0 {
		for end := polltest.LeakDeadline(); c.Bytes() != 0; runtime.Wait(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("leaked %d bytes", c.Bytes())
			}
		}
	}
}
