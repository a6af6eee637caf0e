package sharepartition

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// stubNode hosts a single-replica Raft group and discards outgoing messages.
type stubNode struct{ *groupcommit.Writer }

func (stubNode) Send(metadata.NodeID, transport.RaftMessage) bool                  { return true }
func (stubNode) RequestChunks(metadata.NodeID, *raft.ChunkRequest)                 {}
func (stubNode) Flush()                                                            {}
func (stubNode) OnViewChanged(*replica.View)                                       {}
func (stubNode) OnSnapshotRestored(storage.RaftGroupID, storage.ReplicaID, uint64) {}
func (stubNode) RefreshMembers(*replica.Ref, uint64)                               {}
func (stubNode) Quarantine(_ storage.RaftGroupID, _ storage.ReplicaID, err error)  { panic(err) }

// testHost is a Host with one leader replica and an in-memory share coordinator.
type testHost struct {
	*testing.T
	*Host
	target              Target
	store               *storagetest.FetchCounter
	coordinator         *sharestate.Coordinator
	coordinatorLock     actors.Semaphore // guards coordinator
	failing             atomic.Bool      // all state commands fail
	memoryFull          atomic.Bool      // state writes fail with ErrMemoryLimit
	deposed             atomic.Bool      // leadership confirmation fails while the replica still acts as leader
	lockMS              int64
	lookback            time.Duration                // 0 starts at the earliest offset
	deadLetterRequests  chan deadletter.Request      // submitted dead-letter writes
	written             atomic.Int64                 // end offset of dead-letter writes; 0 leaves them in flight
	deadLetterCallbacks chan func(deadletter.Result) // completion callbacks of in-flight writes
	spans               spanRecorder                 // spans that were recorded

	onStateWrite atomic.Pointer[func()] // called after each state write
}

func newTestHost(t *testing.T) *testHost {
	store := memory.New()
	log := groupcommit.New(store, groupcommit.Options{Fatal: func(err error) { panic(err) }})
	system := actors.NewSystem(actors.Options{
		Logger: slog.New(slog.DiscardHandler),
		Fatal:  func(_ string, cause any, _ []byte) { panic(cause) },
	})
	d := &testHost{
		T:                   t,
		store:               &storagetest.FetchCounter{Store: store},
		coordinator:         sharestate.New(sharestate.Config{}),
		coordinatorLock:     actors.NewSemaphore(),
		lockMS:              time.Hour.Milliseconds(),
		deadLetterRequests:  make(chan deadletter.Request, 10),
		deadLetterCallbacks: make(chan func(deadletter.Result), 10),
	}
	d.spans.tracer = tracing.NewTracer(0, d.spans.record)
	d.Host = New(Options{
		Host:    system,
		Runtime: actors.Goroutines{},
		State:   d.executeStateCommand,
		Tracer:  d.spans.tracer,
		WriteDeadLetters: func(o deadletter.Request, done func(deadletter.Result)) {
			upto := d.written.Load() // load before the test receives the request and changes it
			d.deadLetterRequests <- o
			if upto > 0 {
				done(deadletter.Result{Upto: upto})
			} else {
				d.deadLetterCallbacks <- done
			}
		},
	})
	t.Cleanup(func() {
		d.Close()
		system.Shutdown()
		log.Close()
	})
	const raftGroup, own = storage.RaftGroupID(300), storage.ReplicaID(1 << 33)
	found := raft.Bootstrap(raftGroup, own, []storage.ReplicaID{own}, nil)
	if err := store.Write([]storage.Append{found}); err != nil {
		t.Fatal(err)
	}
	ref, err := replica.OpenPartition(replica.Options{
		RaftGroup: raftGroup,
		Replica:   own,
		Self:      1,
		Members:   replica.Members{{Replica: own, Node: 1}},
		State:     found.State,
		Store:     d.store,
		Node:      stubNode{log},
		Now:       func() int64 { return time.Now().UnixMilli() },
		Tracer:    d.spans.tracer,
	}, func(a *replica.Actor) (replica.Mailbox, error) {
		address, err := system.Spawn(a.Name(), a)
		if err != nil {
			return nil, err
		}
		return func(m any) {
			if c, ok := m.(*replica.ConfirmLeadership); ok && d.deposed.Load() {
				c.OnUndelivered()
				return
			}
			address.Send(m)
		}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	d.target = Target{Key: sharestate.Key{Group: "g", Topic: [16]byte{1}}, Replica: ref, Name: "jobs"}
	d.waitFor("the replica leads", ref.Watch, func() bool { return ref.View().Role == replica.Leader })
	return d
}

// waitFor waits until condition is true, rechecking on each notification from watch.
func (h *testHost) waitFor(what string, watch func(func()) func(), condition func() bool) {
	h.Helper()
	changed := make(chan struct{}, 1)
	defer watch(func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	})()
	for limit := time.After(polltest.HangTimeout); !condition(); {
		select {
		case <-changed:
		case <-limit:
			h.Fatalf("condition not met within %v: %s", polltest.HangTimeout, what)
		}
	}
}

func (h *testHost) executeStateCommand(c sharestate.Command, done sharestate.Callback) {
	go func() {
		if h.failing.Load() {
			done(sharestate.State{}, kerr.CoordinatorNotAvailable)
			return
		}
		if h.memoryFull.Load() && c.Op == sharestate.Write {
			done(sharestate.State{}, sharestate.ErrMemoryLimit)
			return
		}
		h.coordinatorLock.AcquireBlocking(actors.Goroutines{})
		defer h.coordinatorLock.Release()
		h.coordinator.Execute(1, c, done)
		h.coordinator.Committed(1, len(h.coordinator.TakeWrites()))
		if notify := h.onStateWrite.Load(); notify != nil && c.Op == sharestate.Write {
			(*notify)()
		}
	}()
}

// watchStates calls notify after each state write. Host.Watch fires only when records are
// available.
func (h *testHost) watchStates(notify func()) (cancel func()) {
	h.onStateWrite.Store(&notify)
	return func() { h.onStateWrite.Store(nil) }
}

func (h *testHost) produce(n int) {
	h.Helper()
	done := make(chan replica.AppendResult, 1)
	h.write(n, func(a replica.AppendResult) { done <- a })
	if a := <-done; a.Err != nil {
		h.Fatal(a.Err)
	}
}

func (h *testHost) write(n int, done func(replica.AppendResult)) {
	h.append(make([]batch.Record, n), done)
}

func (h *testHost) append(records []batch.Record, done func(replica.AppendResult)) {
	h.target.Replica.Append(&replica.AppendRequest{Batches: batch.Build(records), Epoch: -1, Done: done})
}

func (h *testHost) settings() Settings {
	return Settings{
		Config: sharedelivery.Config{
			LockMS:          h.lockMS,
			MaxRecords:      100,
			MaxDeliveries:   5,
			DeadLetters:     true,
			DelayedDelivery: true,
		},
		Earliest: h.lookback == 0,
		Lookback: h.lookback,
	}
}

// join adds a member and waits until the partition is active.
func (h *testHost) join(member string) {
	h.Helper()
	h.AddMember("g", member)
	h.Cleanup(h.Watch(h.target, member, func() {}))
	h.awaitLoaded(member)
}

// awaitLoaded waits for the state to load by sending an empty acknowledgement, which blocks where a
// fetch would not.
func (h *testHost) awaitLoaded(member string) {
	h.Helper()
	none := func() error { return h.sendAcks(member, nil) }
	for limit := polltest.Deadline(); none() != nil; {
		if time.Now().After(limit) {
			h.Fatal("timed out waiting for the state to load")
		}
	}
}

// fetch returns the batches acquired for member.
func (h *testHost) fetch(member string, maxValue int64) []sharedelivery.Batch {
	h.Helper()
	got := make(chan FetchResult, 1)
	h.Fetch(h.target, &FetchRequest{
		Member:     member,
		Settings:   h.settings(),
		MaxBytes:   1 << 20,
		MaxRecords: maxValue,
		Done:       func(t FetchResult) { got <- t },
	})
	t := <-got
	if t.Err != nil {
		h.Fatalf("fetch for %s: %v", member, t.Err)
	}
	return t.Acquired
}

// accept accepts offsets [first, last] and returns the result.
func (h *testHost) accept(member string, first, last int64) error {
	return h.ackRange(member, sharedelivery.Accept, first, last)
}

func (h *testHost) ackRange(member string, v sharedelivery.AckType, first, last int64) error {
	return h.sendAcks(member, []sharedelivery.AckBatch{{First: first, Last: last, Types: []int8{int8(v)}}})
}

func (h *testHost) sendAcks(member string, all []sharedelivery.AckBatch) error {
	got := make(chan *protocol.Error, 1)
	h.Acknowledge(h.target, &AckRequest{
		Member:   member,
		Settings: h.settings(),
		Acks:     all,
		Done:     func(err *protocol.Error) { got <- err },
	})
	if err := <-got; err != nil {
		return err.Kafka
	}
	return nil
}

func (h *testHost) checkBatches(what string, got []sharedelivery.Batch, want ...sharedelivery.Batch) {
	h.Helper()
	if !slices.Equal(got, want) {
		h.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func acquired(first, last int64, count int16) sharedelivery.Batch {
	return sharedelivery.Batch{First: first, Last: last, State: sharedelivery.Acquired, Count: count}
}

// A departed member's accepted records stay complete. The rest are redelivered, even after all
// members have left.
func TestMembersLeave(t *testing.T) {
	d := newTestHost(t)
	d.produce(10)
	d.join("a")
	d.join("b")
	d.checkBatches("a fetches", d.fetch("a", 6), acquired(0, 5, 1))
	d.checkBatches("b fetches", d.fetch("b", 2), acquired(6, 7, 1))
	if err := d.accept("b", 0, 0); err != kerr.InvalidRecordState {
		t.Errorf("accept of another member's record: got %v, want INVALID_RECORD_STATE", err)
	}
	if err := d.accept("a", 0, 2); err != nil {
		t.Error(err)
	}
	d.RemoveMember("g", "a")
	if err := d.accept("a", 3, 3); err != kerr.NotLeaderForPartition {
		t.Errorf("accept after leaving: got %v, want NOT_LEADER_OR_FOLLOWER", err)
	}
	d.checkBatches("b fetches", d.fetch("b", 100), acquired(3, 5, 2), acquired(8, 9, 1))
	d.RemoveMember("g", "b")
	d.join("c")
	if got := d.fetch("c", 100); len(got) == 0 || got[0].First != 3 || got[len(got)-1].Last != 9 {
		t.Errorf("c acquired %+v, want offsets 3-9", got)
	}
}

// A fetch must not wait for the state, because the member's other locks would expire. It also
// acquires nothing later.
func TestFetchReturnsEmptyWhileLoading(t *testing.T) {
	d := newTestHost(t)
	d.produce(4)
	d.coordinatorLock.AcquireBlocking(actors.Goroutines{})
	d.AddMember("g", "a")
	d.AddMember("g", "b")
	result := make(chan FetchResult, 1)
	d.Fetch(d.target, &FetchRequest{
		Member:     "a",
		Settings:   d.settings(),
		MaxBytes:   1,
		MaxRecords: 1,
		Done:       func(t FetchResult) { result <- t },
	})
	select {
	case got := <-result:
		d.checkBatches("fetch while loading", got.Acquired)
	case <-time.After(polltest.HangTimeout):
		t.Error("fetch blocked on the state load")
	}
	d.RemoveMember("g", "a")
	d.coordinatorLock.Release()
	var got []sharedelivery.Batch
	d.waitFor("b acquires records", func(wake func()) func() { return d.Watch(d.target, "b", wake) }, func() bool {
		got = d.fetch("b", 100)
		return len(got) > 0
	})
	d.checkBatches("b fetches", got, acquired(0, 3, 1))
}

// Records that reuse the offsets of lost data are delivered.
func TestDeliveryResumesAfterLogLoss(t *testing.T) {
	d := newTestHost(t)
	d.produce(4)
	stateErr := make(chan *kerr.Error, 1)
	d.executeStateCommand(sharestate.Command{Op: sharestate.Read, Key: d.target.Key},
		func(state sharestate.State, _ *kerr.Error) {
			state.Snapshot = sharedelivery.Snapshot{Start: 100}
			d.executeStateCommand(sharestate.Command{Op: sharestate.Write, Key: d.target.Key, State: state},
				func(_ sharestate.State, err *kerr.Error) { stateErr <- err })
		})
	if err := <-stateErr; err != nil {
		t.Fatal(err)
	}
	d.join("a")
	d.executeStateCommand(sharestate.Command{Op: sharestate.Describe, Key: d.target.Key},
		func(state sharestate.State, err *kerr.Error) {
			if state.Start != 4 {
				t.Errorf("got persisted start offset %d, want 4", state.Start)
			}
			stateErr <- err
		})
	if err := <-stateErr; err != nil {
		t.Fatal(err)
	}
	d.checkBatches("fetch after log loss", d.fetch("a", 100))
	d.produce(4)
	d.checkBatches("fetch of new records", d.fetch("a", 100), acquired(4, 7, 1))
}

// As in Kafka, a group that was reset beyond the log end receives nothing until the log reaches
// that offset.
func TestStartOffsetBeyondLogEnd(t *testing.T) {
	d := newTestHost(t)
	d.produce(4)
	stateErr := make(chan *kerr.Error, 1)
	d.executeStateCommand(sharestate.Command{
		Op:    sharestate.Set,
		Key:   d.target.Key,
		State: sharestate.State{Snapshot: sharedelivery.Snapshot{Start: 6}},
	}, func(_ sharestate.State, err *kerr.Error) { stateErr <- err })
	if err := <-stateErr; err != nil {
		t.Fatal(err)
	}
	d.join("a")
	d.checkBatches("fetch before the log reaches the offset", d.fetch("a", 100))
	d.produce(4)
	d.checkBatches("fetch after the log reaches the offset", d.fetch("a", 100), acquired(6, 7, 1))
}

// A fenced state read proves that another node is the leader.
func TestFencedStateReadReturnsNotLeader(t *testing.T) {
	d := newTestHost(t)
	next := make(chan *kerr.Error, 1)
	d.executeStateCommand(sharestate.Command{
		Op: sharestate.Read, Key: d.target.Key, State: sharestate.State{LeaderEpoch: 1000},
	}, func(_ sharestate.State, err *kerr.Error) { next <- err })
	if err := <-next; err != nil {
		t.Fatal(err)
	}
	d.AddMember("g", "a")
	d.waitFor("fetch returns NOT_LEADER_OR_FOLLOWER",
		func(wake func()) func() { return d.Watch(d.target, "a", wake) }, func() bool {
			result := make(chan FetchResult, 1)
			d.Fetch(d.target, &FetchRequest{
				Member:     "a",
				Settings:   d.settings(),
				MaxBytes:   1,
				MaxRecords: 1,
				Done:       func(t FetchResult) { result <- t },
			})
			err := (<-result).Err
			return err != nil && err.Kafka == kerr.NotLeaderForPartition
		})
}

// An acknowledgement that cannot be persisted fails, and its records are redelivered.
func TestFailedStateWriteRedelivers(t *testing.T) {
	d := newTestHost(t)
	d.produce(4)
	d.join("a")
	d.checkBatches("a fetches", d.fetch("a", 100), acquired(0, 3, 1))
	d.failing.Store(true)
	if err := d.accept("a", 0, 3); err != kerr.CoordinatorNotAvailable {
		t.Errorf("accept: got %v, want COORDINATOR_NOT_AVAILABLE", err)
	}
	d.checkBatches("fetch while unloaded", d.fetch("a", 100))
	d.failing.Store(false)
	d.awaitLoaded("a")
	d.checkBatches("a fetches again", d.fetch("a", 100), acquired(0, 3, 1))
	if err := d.accept("a", 0, 3); err != nil {
		t.Error(err)
	}
	d.checkBatches("a fetches nothing", d.fetch("a", 100))
}

// A dead-letter write starts only after the rejection is durable. The next actor retries any
// unconfirmed part.
func TestDeadLetterWriteRequested(t *testing.T) {
	d := newTestHost(t)
	d.produce(4)
	d.join("a")
	d.checkBatches("a fetches", d.fetch("a", 100), acquired(0, 3, 1))
	d.failing.Store(true)
	if err := d.ackRange("a", sharedelivery.Reject, 0, 1); err != kerr.CoordinatorNotAvailable {
		t.Errorf("reject: got %v, want COORDINATOR_NOT_AVAILABLE", err)
	}
	d.failing.Store(false)
	d.awaitLoaded("a")
	d.checkBatches("a fetches again", d.fetch("a", 100), acquired(0, 3, 1))
	if len(d.deadLetterRequests) > 0 {
		t.Errorf("unexpected dead-letter request for redelivered records: %+v", <-d.deadLetterRequests)
	}
	expectRequest := func(want sharedelivery.Batch) {
		t.Helper()
		select {
		case o := <-d.deadLetterRequests:
			if want.State, want.Count = sharedelivery.Archiving, 1; len(o.Ranges) != 1 || o.Ranges[0].Batch != want ||
				!o.IsLeader() {
				t.Errorf("got request %+v, want %+v", o, want)
			}
			if b, err := o.Read(want.First); err != nil || b.Count() != 4 {
				t.Errorf("Read = %v, %v; want 4 records", b, err)
			}
		case <-time.After(polltest.HangTimeout):
			t.Fatalf("timed out waiting for a dead-letter request for %+v", want)
		}
	}
	if err := d.ackRange("a", sharedelivery.Reject, 1, 2); err != nil {
		t.Fatal(err)
	}
	expectRequest(sharedelivery.Batch{First: 1, Last: 2})
	d.RemoveMember("g", "a")
	d.join("b")
	d.written.Store(3)
	d.checkBatches("b fetches", d.fetch("b", 100), acquired(0, 0, 2), acquired(3, 3, 2))
	d.checkBatches("b fetches nothing", d.fetch("b", 100))
	if len(d.deadLetterRequests) > 0 {
		t.Errorf("duplicate request during an in-flight write: %+v", <-d.deadLetterRequests)
	}
	select {
	case done := <-d.deadLetterCallbacks:
		done(deadletter.Result{Upto: 2})
	case <-time.After(polltest.HangTimeout):
		t.Fatal("no dead-letter write in flight")
	}
	expectRequest(sharedelivery.Batch{First: 2, Last: 2})
	if err := d.accept("b", 0, 0); err != nil {
		t.Fatal(err)
	}
	d.waitFor("dead-letter completion persisted", d.watchStates, func() bool {
		return d.execute(sharestate.Describe).Start == 3
	})
}

// A watcher is woken by another member's lock expiry and by new records.
func TestWatchWakesOnExpiryAndProduce(t *testing.T) {
	d := newTestHost(t)
	d.lockMS = 50
	d.produce(1)
	d.join("a")
	d.join("b")
	d.checkBatches("a fetches", d.fetch("a", 100), acquired(0, 0, 1))
	d.lockMS = time.Hour.Milliseconds()
	watch := func(wake func()) func() { return d.Watch(d.target, "b", wake) }
	var got []sharedelivery.Batch
	taken := func() bool {
		got = d.fetch("b", 100)
		return len(got) > 0
	}
	d.waitFor("b acquires the expired record", watch, taken)
	d.checkBatches("b fetches", got, acquired(0, 0, 2))
	d.write(1, func(replica.AppendResult) {})
	d.waitFor("b acquires the new record", watch, taken)
	d.checkBatches("b fetches", got, acquired(1, 1, 1))
}

// A delayed record is delivered on time and does not block later records. The next actor reads its
// time from the log.
func TestDelayedDelivery(t *testing.T) {
	d := newTestHost(t)
	clock := &fakeClock{now: d.startTime}
	d.options.Runtime = clock
	at := func(ms int64) batch.Record {
		return batch.Record{
			Headers: []batch.Header{{Key: "other"}, {Key: batch.DeliveryTimeHeader, Value: strconv.AppendInt(nil, ms, 10)}},
		}
	}
	due := clock.Now().Add(200 * time.Millisecond).UnixMilli()
	never := batch.Record{Headers: []batch.Header{{Key: batch.DeliveryTimeHeader, Value: []byte("soon")}}}
	done := make(chan replica.AppendResult, 1)
	d.append([]batch.Record{at(1), at(due), at(math.MaxInt64), never}, func(a replica.AppendResult) { done <- a })
	<-done
	d.join("a")
	d.checkBatches("a fetches", d.fetch("a", 100), acquired(0, 0, 1), acquired(3, 3, 1))
	if err := d.accept("a", 3, 3); err != nil {
		t.Fatal(err)
	}
	d.RemoveMember("g", "a")
	d.join("b")
	clock.advanceAndFire(199*time.Millisecond, 0)
	var got []sharedelivery.Batch
	d.waitFor("b acquires the due records",
		func(wake func()) func() { return d.Watch(d.target, "b", wake) }, func() bool {
			if got = append(got, d.fetch("b", 100)...); len(got) == 1 && clock.Now().UnixMilli() < due {
				clock.advanceAndKeepFiring(t, 202*time.Millisecond) // the timer includes 2 ms of clock tolerance
			}
			return len(got) == 2
		})
	if clock.Now().UnixMilli() < due {
		t.Error("record delivered before its due time")
	}
	d.checkBatches("b fetches", got, acquired(0, 0, 2), acquired(1, 1, 1))
}

// Deleting a topic stops its actors even while members remain.
func TestRemoveRaftGroupStopsActor(t *testing.T) {
	d := newTestHost(t)
	d.produce(1)
	d.join("a")
	d.checkBatches("a fetches", d.fetch("a", 1), acquired(0, 0, 1))
	d.RemoveRaftGroup(d.target.Replica.RaftGroup + 1)
	if err := d.accept("a", 0, 0); err != nil {
		t.Errorf("accept after removing an unrelated Raft group: %v", err)
	}
	forgotten := func(wake func()) func() {
		cancel := d.Watch(d.target, "a", wake)
		d.RemoveRaftGroup(d.target.Replica.RaftGroup)
		return cancel
	}
	d.waitFor("actor stopped and watcher woken", forgotten, func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return len(d.running)+len(d.groups["g"].actors) == 0
	})
}

// In-flight requests and disconnects can arrive after Close.
func TestRequestRejectedAfterClose(t *testing.T) {
	d := newTestHost(t)
	d.join("a")
	d.checkBatches("a fetches nothing", d.fetch("a", 1))
	d.Close()
	d.AddMember("h", "b")
	if err := d.accept("a", 0, 0); err != kerr.NotLeaderForPartition {
		t.Errorf("accept: got %v, want NOT_LEADER_OR_FOLLOWER", err)
	}
	d.RemoveMember("g", "a")
}

// Control markers are never delivered, and read_committed also skips aborted records.
func TestFetchSkipsMarkersAndAbortedRecords(t *testing.T) {
	delivery := sharedelivery.New(sharedelivery.Config{LockMS: 1, MaxRecords: 100, MaxDeliveries: 5},
		sharedelivery.Snapshot{})
	req, out := &FetchRequest{Member: "a", MaxRecords: 100}, FetchResult{}
	from := int64(0)
	for _, b := range []batch.Batch{
		newTransactionalBatch(7), newTransactionalBatch(8), batch.Marker{ProducerID: 7}.Batch(1),
		batch.Marker{ProducerID: 8, Commit: true}.Batch(1), newTransactionalBatch(7),
	} {
		b.SetBaseOffset(from)
		fetch := &sharedelivery.Fetch{Member: req.Member}
		if !req.acquireFromBatch(1, delivery, fetch, b, from, []partition.Aborted{{ProducerID: 7, First: 0, Last: 4}},
			&out) {
			t.Fatal("acquireFromBatch = false, want true")
		}
		from = b.NextOffset()
	}
	if want := []sharedelivery.Batch{acquired(2, 3, 1), acquired(6, 7, 1)}; !slices.Equal(out.Acquired, want) {
		t.Errorf("acquired %+v, want %+v", out.Acquired, want)
	}
}

// newTransactionalBatch returns a transactional batch of two records.
func newTransactionalBatch(producer int64) batch.Batch {
	b := batch.Build(make([]batch.Record, 2))
	b.SetProducer(producer, 0, 0)
	b.SetTransaction(true, false)
	return b
}

// Records after any number of delayed records are delivered.
func TestDelayedRecordsDoNotBlockDelivery(t *testing.T) {
	d := newTestHost(t)
	d.join("a")
	next := time.Now().AddDate(1, 0, 0).UnixMilli()
	late := make([]batch.Record, 5000)
	for i := range late {
		late[i].Headers = []batch.Header{{Key: batch.DeliveryTimeHeader, Value: strconv.AppendInt(nil, next, 10)}}
	}
	done := make(chan replica.AppendResult, 1)
	for range 5 {
		d.append(late, func(a replica.AppendResult) { done <- a })
		<-done
	}
	d.produce(2)
	d.checkBatches("a fetches", d.fetch("a", 100), acquired(25_000, 25_001, 1))
	if err := d.accept("a", 25_000, 25_000); err != nil {
		t.Fatal(err)
	}
	d.RemoveMember("g", "a")
	d.join("b")
	d.checkBatches("b fetches", d.fetch("b", 100), acquired(25_001, 25_001, 2))
}

// Stats reports the locked records and the age of the oldest incomplete record.
func TestStats(t *testing.T) {
	d := newTestHost(t)
	sent := time.Now().Add(-time.Hour).UnixMilli()
	done := make(chan replica.AppendResult, 1)
	d.append([]batch.Record{{Timestamp: sent}, {Timestamp: sent}, {Timestamp: sent}},
		func(a replica.AppendResult) { done <- a })
	<-done
	d.join("a")
	d.checkBatches("a fetches", d.fetch("a", 3), acquired(0, 2, 1))
	if err := d.ackRange("a", sharedelivery.Release, 0, 1); err != nil {
		t.Fatal(err)
	}
	d.checkBatches("a fetches again", d.fetch("a", 1), acquired(0, 0, 2))
	d.checkBatches("a fetches no more", d.fetch("a", 0))
	canceled, end := context.WithCancel(t.Context())
	end()
	if r := d.Stats(canceled); len(r.Groups) != 1 || r.Groups[0].Locked != 2 || r.Groups[0].Oldest != 0 {
		t.Errorf("canceled context: got %+v, want 2 locked records and no age", r)
	}
	d.Stats(t.Context())
	r := d.Stats(canceled) // uses the cached timestamp
	if r.FirstDeliveries != 3 || r.Redeliveries != 1 || len(r.Groups) != 1 || r.Groups[0].Locked != 2 ||
		r.Groups[0].Oldest < time.Hour {
		t.Errorf("%+v", r)
	}
}

// New records do not wake watchers until the state is loaded.
func TestWatchNotWokenWhileLoading(t *testing.T) {
	d := newTestHost(t)
	d.coordinatorLock.AcquireBlocking(actors.Goroutines{})
	defer d.coordinatorLock.Release()
	d.AddMember("g", "a")
	var woken atomic.Int64
	defer d.Watch(d.target, "a", func() { woken.Add(1) })()
	for range 10 {
		d.fetch("a", 1) // also flushes wakeups from the previous produce
		d.produce(1)
	}
	if n := woken.Load(); n > 1 {
		t.Errorf("got %d wakeups, want at most 1", n)
	}
}

// A write rejected for memory must not cause redelivery of acquired records.
func TestMemoryLimitRetainsLocks(t *testing.T) {
	d := newTestHost(t)
	d.produce(4)
	d.join("a")
	d.checkBatches("a fetches", d.fetch("a", 100), acquired(0, 3, 1))
	d.memoryFull.Store(true)
	if err := d.accept("a", 1, 1); err == nil {
		t.Error("accept succeeded despite a rejected state write")
	}
	d.memoryFull.Store(false)
	if err := d.accept("a", 0, 0); err != nil {
		t.Error(err)
	}
	d.join("b")
	d.checkBatches("b fetches while a holds the locks", d.fetch("b", 100))
}

func TestBacklogIsReadInFetchIOClass(t *testing.T) {
	h := newTestHost(t)
	for range 4 { // exceeds the replica's tail cache
		h.append([]batch.Record{{Value: make([]byte, 768<<10)}}, func(replica.AppendResult) {})
		h.produce(1)
	}
	h.join("a")
	if acquired := h.fetch("a", 1); len(acquired) == 0 || h.store.Reads.Load() == 0 {
		t.Errorf("acquired %v with %d reads in the Fetch class, want both", acquired, h.store.Reads.Load())
	}
}
