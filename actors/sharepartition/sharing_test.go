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
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// ground is a node with one replica that is the whole shard: what it sends goes nowhere.
type ground struct{ *groupcommit.Writer }

func (ground) Send(metadata.NodeID, transport.RaftMessage) bool                  { return true }
func (ground) RequestChunks(metadata.NodeID, *raft.ChunkRequest)                 {}
func (ground) Flush()                                                            {}
func (ground) OnViewChanged(*replica.View)                                       {}
func (ground) OnSnapshotRestored(storage.RaftGroupID, storage.ReplicaID, uint64) {}
func (ground) RefreshMembers(*replica.Ref, uint64)                               {}
func (ground) Quarantine(_ storage.RaftGroupID, _ storage.ReplicaID, err error)  { panic(err) }

// desk is a node that leads one partition, which members of a group share. Their states are kept by
// a core in memory, on an actor of its own.
type desk struct {
	*testing.T
	*Host
	at      Target
	core    *sharestate.Coordinator
	keeps   actors.Semaphore // who has the core
	failing atomic.Bool      // nothing is kept
	crowded atomic.Bool      // there is no memory for what states grow by
	deposed atomic.Bool      // no majority says that the replica leads, which has not heard of it
	lock    int64
	ago     time.Duration         // where the group begins; 0: with the log
	letters chan deadletter.Order // what was ordered
	written atomic.Int64          // up to where letters are written; 0 leaves them under way
	ending  chan func(int64)      // to be told of those
	trail   trail                 // spans that were recorded

	changed atomic.Pointer[func()] // told when a state is written
}

const patience = 20 * time.Second

func open(t *testing.T) *desk {
	store := memory.New()
	log := groupcommit.New(store, groupcommit.Options{Fatal: func(err error) { panic(err) }})
	system := actors.NewSystem(actors.Options{Logger: slog.New(slog.DiscardHandler), Fatal: func(_ string, cause any, _ []byte) { panic(cause) }})
	d := &desk{T: t, core: sharestate.New(sharestate.Config{}), keeps: actors.NewSemaphore(), lock: time.Hour.Milliseconds(), letters: make(chan deadletter.Order, 10), ending: make(chan func(int64), 10)}
	d.trail.tracer = tracing.NewTracer(0, d.trail.record)
	d.Host = New(Options{Host: system, Runtime: actors.Goroutines{}, State: d.state, Tracer: d.trail.tracer, WriteDeadLetters: func(o deadletter.Order, done func(int64)) {
		upto := d.written.Load() // before the test hears of the order, and sets it for the next
		d.letters <- o
		if upto > 0 {
			done(upto)
		} else {
			d.ending <- done
		}
	}})
	t.Cleanup(func() { d.Close(); system.Shutdown(); log.Close() })
	const raftGroup, own = storage.RaftGroupID(300), storage.ReplicaID(1 << 33)
	found := raft.Bootstrap(raftGroup, own, []storage.ReplicaID{own}, nil)
	if err := store.Write([]storage.Append{found}); err != nil {
		t.Fatal(err)
	}
	ref, err := replica.OpenPartition(replica.Options{
		RaftGroup: raftGroup, Replica: own, Self: 1, Members: replica.Members{{Replica: own, Node: 1}}, State: found.State, Store: store, Node: ground{log},
		Now: func() int64 { return time.Now().UnixMilli() }, Tracer: d.trail.tracer,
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
	d.at = Target{Key: sharestate.Key{Group: "g", Topic: [16]byte{1}}, Replica: ref, Name: "jobs"}
	d.until("the replica leads", ref.Watch, func() bool { return ref.View().Role == replica.Leader })
	return d
}

// until waits for something that watch tells of.
func (d *desk) until(what string, watch func(func()) func(), holds func() bool) {
	d.Helper()
	changed := make(chan struct{}, 1)
	defer watch(func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	})()
	for limit := time.After(patience); !holds(); {
		select {
		case <-changed:
		case <-limit:
			d.Fatalf("not within %v: %s", patience, what)
		}
	}
}

func (d *desk) state(c sharestate.Command, done sharestate.Callback) {
	go func() {
		if d.failing.Load() {
			done(sharestate.State{}, kerr.CoordinatorNotAvailable)
			return
		}
		if d.crowded.Load() && c.Op == sharestate.Write {
			done(sharestate.State{}, sharestate.ErrMemoryLimit)
			return
		}
		d.keeps.AcquireBlocking(actors.Goroutines{})
		defer d.keeps.Release()
		d.core.Execute(1, c, done)
		d.core.Committed(1, len(d.core.TakeWrites()))
		if tell := d.changed.Load(); tell != nil && c.Op == sharestate.Write {
			(*tell)()
		}
	}()
}

// watchStates has tell called whenever a state was written. Members are woken only if there is
// something to take.
func (d *desk) watchStates(tell func()) (cancel func()) {
	d.changed.Store(&tell)
	return func() { d.changed.Store(nil) }
}

func (d *desk) produce(n int) {
	d.Helper()
	done := make(chan replica.AppendResult, 1)
	d.write(n, func(a replica.AppendResult) { done <- a })
	if a := <-done; a.Err != nil {
		d.Fatal(a.Err)
	}
}

func (d *desk) write(n int, done func(replica.AppendResult)) {
	d.append(make([]batch.Record, n), done)
}

func (d *desk) append(records []batch.Record, done func(replica.AppendResult)) {
	d.at.Replica.Append(&replica.AppendRequest{Batches: batch.Build(records), Epoch: -1, Done: done})
}

func (d *desk) settings() Settings {
	return Settings{Config: sharedelivery.Config{LockMS: d.lock, MaxRecords: 100, MaxDeliveries: 5, DeadLetters: true, DelayedDelivery: true}, Earliest: d.ago == 0, Lookback: d.ago, DeadLetter: deadletter.Destination{Topic: "dlq"}}
}

// admit has a member take records, once there may be some.
func (d *desk) admit(member string) {
	d.Helper()
	d.AddMember("g", member)
	d.Cleanup(d.Watch(d.at, member, func() {}))
	d.known(member)
}

// known waits until the state is read: a report that says nothing does, where a Take gets nothing.
func (d *desk) known(member string) {
	d.Helper()
	none := func() error { return d.report(member, nil) }
	for limit := time.Now().Add(patience); none() != nil; {
		if time.Now().After(limit) {
			d.Fatal("the state is not read")
		}
	}
}

// take returns what a member gets.
func (d *desk) take(member string, most int64) []sharedelivery.Batch {
	d.Helper()
	got := make(chan FetchResult, 1)
	d.Fetch(d.at, &FetchRequest{Member: member, Settings: d.settings(), MaxBytes: 1 << 20, MaxRecords: most, Done: func(t FetchResult) { got <- t }})
	t := <-got
	if t.Err != nil {
		d.Fatalf("%s takes: %v", member, t.Err)
	}
	return t.Acquired
}

// accept returns what a member is told that accepts records.
func (d *desk) accept(member string, first, last int64) error {
	return d.judge(member, sharedelivery.Accept, first, last)
}

func (d *desk) judge(member string, v sharedelivery.AckType, first, last int64) error {
	return d.report(member, []sharedelivery.AckBatch{{First: first, Last: last, Types: []int8{int8(v)}}})
}

func (d *desk) report(member string, all []sharedelivery.AckBatch) error {
	got := make(chan *protocol.Error, 1)
	d.Acknowledge(d.at, &AckRequest{Member: member, Settings: d.settings(), Acks: all, Done: func(err *protocol.Error) { got <- err }})
	if err := <-got; err != nil {
		return err.Kafka
	}
	return nil
}

func (d *desk) is(what string, got []sharedelivery.Batch, want ...sharedelivery.Batch) {
	d.Helper()
	if !slices.Equal(got, want) {
		d.Errorf("%s: %+v, want %+v", what, got, want)
	}
}

func acquired(first, last int64, count int16) sharedelivery.Batch {
	return sharedelivery.Batch{First: first, Last: last, State: sharedelivery.Acquired, Count: count}
}

// Who leaves has kept what it accepted, and others get the rest; who comes when all have left, too.
func TestMembersLeave(t *testing.T) {
	d := open(t)
	d.produce(10)
	d.admit("a")
	d.admit("b")
	d.is("a takes", d.take("a", 6), acquired(0, 5, 1))
	d.is("b takes", d.take("b", 2), acquired(6, 7, 1))
	if err := d.accept("b", 0, 0); err != kerr.InvalidRecordState {
		t.Errorf("b accepts what a has: %v", err)
	}
	if err := d.accept("a", 0, 2); err != nil {
		t.Error(err)
	}
	d.RemoveMember("g", "a")
	if err := d.accept("a", 3, 3); err != kerr.NotLeaderForPartition {
		t.Errorf("a has left, and accepts: %v", err)
	}
	d.is("b takes", d.take("b", 100), acquired(3, 5, 2), acquired(8, 9, 1))
	d.RemoveMember("g", "b")
	d.admit("c")
	if got := d.take("c", 100); len(got) == 0 || got[0].First != 3 || got[len(got)-1].Last != 9 {
		t.Errorf("c takes %+v", got)
	}
}

// Who asks for records while the state is being read is told at once that there are none: it has
// some of other partitions, whose time runs out. If it leaves, it has none of these either.
func TestNobodyWaitsForTheState(t *testing.T) {
	d := open(t)
	d.produce(4)
	d.keeps.AcquireBlocking(actors.Goroutines{})
	d.AddMember("g", "a")
	d.AddMember("g", "b")
	told := make(chan FetchResult, 1)
	d.Fetch(d.at, &FetchRequest{Member: "a", Settings: d.settings(), MaxBytes: 1, MaxRecords: 1, Done: func(t FetchResult) { told <- t }})
	select {
	case got := <-told:
		d.is("a takes what is not known", got.Acquired)
	case <-time.After(patience):
		t.Error("a waits for the state")
	}
	d.RemoveMember("g", "a")
	d.keeps.Release()
	var got []sharedelivery.Batch
	d.until("b is told that there are records", func(wake func()) func() { return d.Watch(d.at, "b", wake) }, func() bool {
		got = d.take("b", 100)
		return len(got) > 0
	})
	d.is("b takes", got, acquired(0, 3, 1))
}

// When a part of the log was lost, members get what is written in its place.
func TestWhatIsWrittenAnewIsShared(t *testing.T) {
	d := open(t)
	d.produce(4)
	kept := make(chan *kerr.Error, 1)
	d.state(sharestate.Command{Op: sharestate.Read, Key: d.at.Key}, func(is sharestate.State, _ *kerr.Error) {
		is.Saved = sharedelivery.Saved{Start: 100}
		d.state(sharestate.Command{Op: sharestate.Write, Key: d.at.Key, State: is}, func(_ sharestate.State, err *kerr.Error) { kept <- err })
	})
	if err := <-kept; err != nil {
		t.Fatal(err)
	}
	d.admit("a")
	d.state(sharestate.Command{Op: sharestate.Describe, Key: d.at.Key}, func(is sharestate.State, err *kerr.Error) {
		if is.Start != 4 {
			t.Errorf("records may be had, and the next leader begins at %d", is.Start)
		}
		kept <- err
	})
	if err := <-kept; err != nil {
		t.Fatal(err)
	}
	d.is("a takes what was lost", d.take("a", 100))
	d.produce(4)
	d.is("a takes what is new", d.take("a", 100), acquired(4, 7, 1))
}

// Where somebody sets a group ahead of the log it gets nothing until the log is there, as in Kafka.
func TestAnOffsetAheadIsWaitedFor(t *testing.T) {
	d := open(t)
	d.produce(4)
	kept := make(chan *kerr.Error, 1)
	d.state(sharestate.Command{Op: sharestate.Set, Key: d.at.Key, State: sharestate.State{Saved: sharedelivery.Saved{Start: 6}}}, func(_ sharestate.State, err *kerr.Error) { kept <- err })
	if err := <-kept; err != nil {
		t.Fatal(err)
	}
	d.admit("a")
	d.is("a takes what is not there", d.take("a", 100))
	d.produce(4)
	d.is("a takes what is behind the offset", d.take("a", 100), acquired(6, 7, 1))
}

// Who may not read the state does not lead any more, whatever this node knows: members are told.
func TestWhoMayNotReadTheStateSaysSo(t *testing.T) {
	d := open(t)
	next := make(chan *kerr.Error, 1)
	d.state(sharestate.Command{Op: sharestate.Read, Key: d.at.Key, State: sharestate.State{LeaderEpoch: 1000}}, func(_ sharestate.State, err *kerr.Error) { next <- err })
	if err := <-next; err != nil {
		t.Fatal(err)
	}
	d.AddMember("g", "a")
	d.until("a is told", func(wake func()) func() { return d.Watch(d.at, "a", wake) }, func() bool {
		told := make(chan FetchResult, 1)
		d.Fetch(d.at, &FetchRequest{Member: "a", Settings: d.settings(), MaxBytes: 1, MaxRecords: 1, Done: func(t FetchResult) { told <- t }})
		err := (<-told).Err
		return err != nil && err.Kafka == kerr.NotLeaderForPartition
	})
}

// What cannot be kept is not said to be, and the records come again.
func TestWhatIsNotKeptComesAgain(t *testing.T) {
	d := open(t)
	d.produce(4)
	d.admit("a")
	d.is("a takes", d.take("a", 100), acquired(0, 3, 1))
	d.failing.Store(true)
	if err := d.accept("a", 0, 3); err != kerr.CoordinatorNotAvailable {
		t.Errorf("accepted, and not kept: %v", err)
	}
	d.is("a takes while nothing is known", d.take("a", 100))
	d.failing.Store(false)
	d.known("a")
	d.is("a takes again", d.take("a", 100), acquired(0, 3, 1))
	if err := d.accept("a", 0, 3); err != nil {
		t.Error(err)
	}
	d.is("a takes nothing", d.take("a", 100))
}

// A letter is ordered once it is certain that its record does not come again, and by the next one
// who shares the partition if it is not known to be written.
func TestLettersAreOrdered(t *testing.T) {
	d := open(t)
	d.produce(4)
	d.admit("a")
	d.is("a takes", d.take("a", 100), acquired(0, 3, 1))
	d.failing.Store(true)
	if err := d.judge("a", sharedelivery.Reject, 0, 1); err != kerr.CoordinatorNotAvailable {
		t.Errorf("rejected, and not kept: %v", err)
	}
	d.failing.Store(false)
	d.known("a")
	d.is("a takes again", d.take("a", 100), acquired(0, 3, 1))
	if len(d.letters) > 0 {
		t.Errorf("a letter was ordered of what came again: %+v", <-d.letters)
	}
	ordered := func(want sharedelivery.Batch) {
		t.Helper()
		select {
		case o := <-d.letters:
			if want.State, want.Count = sharedelivery.Archiving, 1; len(o.Letters) != 1 || o.Letters[0].Batch != want || !o.Leads() || o.To.Topic != "dlq" {
				t.Errorf("ordered %+v, want %+v", o, want)
			}
			if b, err := o.Read(want.First); err != nil || b.Count() != 4 {
				t.Errorf("read %v (%v)", b, err)
			}
		case <-time.After(patience):
			t.Fatalf("no letter of %+v was ordered", want)
		}
	}
	if err := d.judge("a", sharedelivery.Reject, 1, 2); err != nil {
		t.Fatal(err)
	}
	ordered(sharedelivery.Batch{First: 1, Last: 2})
	d.RemoveMember("g", "a")
	d.admit("b")
	d.written.Store(3)
	d.is("b takes", d.take("b", 100), acquired(0, 0, 2), acquired(3, 3, 2))
	d.is("b takes nothing", d.take("b", 100))
	if len(d.letters) > 0 {
		t.Errorf("letters that are being written were ordered again: %+v", <-d.letters)
	}
	select {
	case done := <-d.ending:
		done(2)
	case <-time.After(patience):
		t.Fatal("no letters are under way")
	}
	ordered(sharedelivery.Batch{First: 2, Last: 2})
	if err := d.accept("b", 0, 0); err != nil {
		t.Fatal(err)
	}
	d.until("the letters are done with", d.watchStates, func() bool {
		is := make(chan sharestate.State, 1)
		d.state(sharestate.Command{Op: sharestate.Describe, Key: d.at.Key}, func(s sharestate.State, _ *kerr.Error) { is <- s })
		return (<-is).Start == 3
	})
}

// A record that is not reported on goes to somebody else after a time, who is told of it; so is who
// waits for records to come.
func TestWhoWaitsIsWoken(t *testing.T) {
	d := open(t)
	d.lock = 50
	d.produce(1)
	d.admit("a")
	d.admit("b")
	d.is("a takes", d.take("a", 100), acquired(0, 0, 1))
	d.lock = time.Hour.Milliseconds()
	watch := func(wake func()) func() { return d.Watch(d.at, "b", wake) }
	var got []sharedelivery.Batch
	taken := func() bool { got = d.take("b", 100); return len(got) > 0 }
	d.until("b gets what a had", watch, taken)
	d.is("b takes", got, acquired(0, 0, 2))
	d.write(1, func(replica.AppendResult) {})
	d.until("b gets what is new", watch, taken)
	d.is("b takes", got, acquired(1, 1, 1))
}

// A record that is for later comes then, and holds up none behind it; whoever shares next finds its
// time in the log.
func TestRecordsComeAtTheirTime(t *testing.T) {
	d := open(t)
	clock := &stopped{is: d.startTime}
	d.options.Runtime = clock
	at := func(ms int64) batch.Record {
		return batch.Record{Headers: []batch.Header{{Key: "other"}, {Key: TimeHeader, Value: strconv.AppendInt(nil, ms, 10)}}}
	}
	due := clock.Now().Add(200 * time.Millisecond).UnixMilli()
	never := batch.Record{Headers: []batch.Header{{Key: TimeHeader, Value: []byte("soon")}}}
	done := make(chan replica.AppendResult, 1)
	d.append([]batch.Record{at(1), at(due), at(math.MaxInt64), never}, func(a replica.AppendResult) { done <- a })
	<-done
	d.admit("a")
	d.is("a takes", d.take("a", 100), acquired(0, 0, 1), acquired(3, 3, 1))
	if err := d.accept("a", 3, 3); err != nil {
		t.Fatal(err)
	}
	d.RemoveMember("g", "a")
	d.admit("b")
	clock.ring(199*time.Millisecond, 0)
	var got []sharedelivery.Batch
	d.until("b gets what is due", func(wake func()) func() { return d.Watch(d.at, "b", wake) }, func() bool {
		if got = append(got, d.take("b", 100)...); len(got) == 1 && clock.Now().UnixMilli() < due {
			clock.pass(t, 202*time.Millisecond) // what its timer was set for: it is 2 ms late on purpose
		}
		return len(got) == 2
	})
	if clock.Now().UnixMilli() < due {
		t.Error("it came early")
	}
	d.is("b takes", got, acquired(0, 0, 2), acquired(1, 1, 1))
}

// A topic that is deleted leaves nothing behind, however long its readers stay.
func TestAReplicaThatIsGoneTakesItsActorAlong(t *testing.T) {
	d := open(t)
	d.produce(1)
	d.admit("a")
	d.is("a takes", d.take("a", 1), acquired(0, 0, 1))
	d.RemoveRaftGroup(d.at.Replica.RaftGroup + 1)
	if err := d.accept("a", 0, 0); err != nil {
		t.Errorf("another shard went, and a accepts: %v", err)
	}
	forgotten := func(wake func()) func() {
		cancel := d.Watch(d.at, "a", wake)
		d.RemoveRaftGroup(d.at.Replica.RaftGroup)
		return cancel
	}
	d.until("the actor has ended, and who waits is told", forgotten, func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return len(d.running)+len(d.groups["g"].actors) == 0
	})
}

// Connections may end after the node has stopped to share, and requests come that were under way.
func TestWhoComesAtTheEndIsRefused(t *testing.T) {
	d := open(t)
	d.admit("a")
	d.is("a takes nothing", d.take("a", 1))
	d.Close()
	d.AddMember("h", "b")
	if err := d.accept("a", 0, 0); err != kerr.NotLeaderForPartition {
		t.Errorf("a accepts: %v", err)
	}
	d.RemoveMember("g", "a")
}

// Markers are not handed out, nor is to who wants what was committed what was aborted.
func TestWhatIsNoRecordIsPassedOver(t *testing.T) {
	delivery := sharedelivery.New(sharedelivery.Config{LockMS: 1, MaxRecords: 100, MaxDeliveries: 5}, sharedelivery.Saved{})
	take, out := &FetchRequest{Member: "a", MaxRecords: 100}, FetchResult{}
	from := int64(0)
	for _, b := range []batch.Batch{sent(7), sent(8), batch.Marker{ProducerID: 7}.Batch(1), batch.Marker{ProducerID: 8, Commit: true}.Batch(1), sent(7)} {
		b.SetBaseOffset(from)
		fetch := &sharedelivery.Fetch{Member: take.Member}
		if !take.acquireFromBatch(1, delivery, fetch, b, from, []partition.Aborted{{ProducerID: 7, First: 0, Last: 4}}, &out) {
			t.Fatal("the member has enough")
		}
		from = b.NextOffset()
	}
	if want := []sharedelivery.Batch{acquired(2, 3, 1), acquired(6, 7, 1)}; !slices.Equal(out.Acquired, want) {
		t.Errorf("handed out %+v, want %+v", out.Acquired, want)
	}
}

// sent is a batch of two records in a producer's transaction.
func sent(producer int64) batch.Batch {
	b := batch.Build(make([]batch.Record, 2))
	b.SetProducer(producer, 0, 0)
	b.SetTransaction(true, false)
	return b
}

// However many records wait for next year, what is behind them is handed out.
func TestLateRecordsHoldUpNobody(t *testing.T) {
	d := open(t)
	d.admit("a")
	next := time.Now().AddDate(1, 0, 0).UnixMilli()
	late := make([]batch.Record, 5000)
	for i := range late {
		late[i].Headers = []batch.Header{{Key: TimeHeader, Value: strconv.AppendInt(nil, next, 10)}}
	}
	done := make(chan replica.AppendResult, 1)
	for range 5 {
		d.append(late, func(a replica.AppendResult) { done <- a })
		<-done
	}
	d.produce(2)
	d.is("a takes", d.take("a", 100), acquired(25_000, 25_001, 1))
	if err := d.accept("a", 25_000, 25_000); err != nil {
		t.Fatal(err)
	}
	d.RemoveMember("g", "a")
	d.admit("b")
	d.is("b takes", d.take("b", 100), acquired(25_001, 25_001, 2))
}

// What members have is counted, and how long ago the oldest record came that is not done with.
func TestShareGroupsAreRead(t *testing.T) {
	d := open(t)
	sent := time.Now().Add(-time.Hour).UnixMilli()
	done := make(chan replica.AppendResult, 1)
	d.append([]batch.Record{{Timestamp: sent}, {Timestamp: sent}, {Timestamp: sent}}, func(a replica.AppendResult) { done <- a })
	<-done
	d.admit("a")
	d.is("a takes", d.take("a", 3), acquired(0, 2, 1))
	if err := d.judge("a", sharedelivery.Release, 0, 1); err != nil {
		t.Fatal(err)
	}
	d.is("a takes again", d.take("a", 1), acquired(0, 0, 2))
	d.is("a takes no more", d.take("a", 0))
	over, end := context.WithCancel(t.Context())
	end()
	if r := d.Stats(over); len(r.Groups) != 1 || r.Groups[0].Locked != 2 || r.Groups[0].Oldest != 0 {
		t.Errorf("though nobody waits any more, ages are read: %+v", r)
	}
	d.Stats(t.Context())
	r := d.Stats(over) // which remembers
	if r.FirstDeliveries != 3 || r.Redeliveries != 1 || len(r.Groups) != 1 || r.Groups[0].Locked != 2 || r.Groups[0].Oldest < time.Hour {
		t.Errorf("%+v", r)
	}
}

// TestWhoWaitsForTheStateIsLeftAlone: while the state cannot be read, records that are written are
// no reason to ask for them.
func TestWhoWaitsForTheStateIsLeftAlone(t *testing.T) {
	d := open(t)
	d.keeps.AcquireBlocking(actors.Goroutines{})
	defer d.keeps.Release()
	d.AddMember("g", "a")
	var woken atomic.Int64
	defer d.Watch(d.at, "a", func() { woken.Add(1) })()
	for range 10 {
		d.take("a", 1) // and whoever is to be woken by what was written before is
		d.produce(1)
	}
	if n := woken.Load(); n > 1 {
		t.Errorf("it is woken %d times, and there is nothing to be had", n)
	}
}

// TestAStateWithoutRoomIsNotForgotten: what a node has no memory to keep at the moment is no reason
// to hand out again what members have.
func TestAStateWithoutRoomIsNotForgotten(t *testing.T) {
	d := open(t)
	d.produce(4)
	d.admit("a")
	d.is("a takes", d.take("a", 100), acquired(0, 3, 1))
	d.crowded.Store(true)
	if err := d.accept("a", 1, 1); err == nil {
		t.Error("a is told that its report is kept")
	}
	d.crowded.Store(false)
	if err := d.accept("a", 0, 0); err != nil {
		t.Error(err)
	}
	d.admit("b")
	d.is("b takes what a has", d.take("b", 100))
}
