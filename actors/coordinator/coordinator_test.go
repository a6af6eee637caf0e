package coordinator

import (
	"cmp"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// stubNode hosts single-replica Raft groups and discards outgoing messages.
type stubNode struct{ *groupcommit.Writer }

func (stubNode) Send(metadata.NodeID, transport.RaftMessage) bool                  { return true }
func (stubNode) RequestChunks(metadata.NodeID, *raft.ChunkRequest)                 {}
func (stubNode) Flush()                                                            {}
func (stubNode) OnViewChanged(*replica.View)                                       {}
func (stubNode) OnSnapshotRestored(storage.RaftGroupID, storage.ReplicaID, uint64) {}
func (stubNode) RefreshMembers(*replica.Ref, uint64)                               {}
func (stubNode) Quarantine(_ storage.RaftGroupID, _ storage.ReplicaID, err error)  { panic(err) }

// groupFixture is a node that leads the only partition of __consumer_offsets.
type groupFixture struct {
	*testNode
	ref *replica.Ref

	retentionInterval time.Duration             // for new hosts; 0 means one hour
	retention         int64                     // offset retention in milliseconds; 0 means 1e9
	clusterTime       func(int64) (int64, bool) // see Options
	syncMeta          func() error
	watchdog          Watchdog
}

const raftGroup, offsetsReplica = storage.RaftGroupID(300), storage.ReplicaID(1 << 33)

func newGroupFixture(t *testing.T) *groupFixture {
	t.Helper()
	l := newTestNode(t)
	return &groupFixture{testNode: l, ref: l.openLeader(metadata.ConsumerOffsets, raftGroup, offsetsReplica)}
}

// testNode leads single-partition, single-replica topics.
type testNode struct {
	t        *testing.T
	system   *actors.System
	store    storage.Store
	writer   *groupcommit.Writer
	image    *metadata.Image
	diskFull atomic.Bool // reject appends
	deposed  atomic.Bool // fail leadership checks without changing the view
}

func newTestNode(t *testing.T) *testNode {
	store := memory.New()
	l := &testNode{
		t: t, store: store, writer: groupcommit.New(store, groupcommit.Options{Fatal: func(err error) { panic(err) }}),
		system: actors.NewSystem(actors.Options{
			Logger: slog.New(slog.DiscardHandler),
			Fatal:  func(name string, cause any, _ []byte) { panic(cause) },
		}),
		image: &metadata.Image{Topics: map[string]*metadata.Topic{}},
	}
	t.Cleanup(func() { l.system.Shutdown(); l.writer.Close() })
	return l
}

// openLeader creates a topic and waits until its replica is the leader.
func (n *testNode) openLeader(topic string, raftGroup storage.RaftGroupID, replicaID storage.ReplicaID) *replica.Ref {
	n.t.Helper()
	bootstrap := raft.Bootstrap(raftGroup, replicaID, []storage.ReplicaID{replicaID}, nil)
	if err := n.store.Write([]storage.Append{bootstrap}); err != nil {
		n.t.Fatal(err)
	}
	n.image.Topics[topic] = &metadata.Topic{
		Name: topic, Partitions: []*metadata.Partition{{Topic: topic, RaftGroup: raftGroup}},
	}
	ref, err := replica.OpenPartition(replica.Options{
		RaftGroup:    raftGroup,
		Replica:      replicaID,
		Self:         1,
		Members:      replica.Members{{Replica: replicaID, Node: 1}},
		State:        bootstrap.State,
		Store:        n.store,
		Node:         stubNode{n.writer},
		Now:          func() int64 { return time.Now().UnixMilli() },
		HasDiskSpace: func() bool { return !n.diskFull.Load() },
	}, func(a *replica.Actor) (replica.Mailbox, error) {
		address, err := n.system.Spawn(a.Name(), a)
		if err != nil {
			return nil, err
		}
		return func(m any) {
			if c, ok := m.(*replica.ConfirmLeadership); ok && n.deposed.Load() {
				c.Done(protocol.Errorf(kerr.NotLeaderForPartition, "another replica leads"))
				return
			}
			address.Send(m)
		}, nil
	})
	if err != nil {
		n.t.Fatal(err)
	}
	changed := make(chan struct{}, 1)
	defer ref.Watch(func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	})()
	for limit := time.After(polltest.HangTimeout); ref.View().Role != replica.Leader; {
		select {
		case <-changed:
		case <-limit:
			n.t.Fatalf("replica did not become leader: %+v", ref.View())
		}
	}
	return ref
}

func (f *groupFixture) newHost() *Host[*group.Coordinator] {
	kind := GroupKind(func() group.Config {
		return group.Config{
			Offsets: offsets.Config{
				MaxMetadataBytes: 100, RetentionMS: func() int64 { return cmp.Or(f.retention, 1e9) },
			},
			Classic: classic.Config{MinSessionTimeoutMS: 1, MaxSessionTimeoutMS: 3_600_000, MaxSize: 10},
		}
	}, cmp.Or(f.retentionInterval, time.Hour), 0)
	c := New(kind, f.options())
	f.t.Cleanup(c.Close)
	return c
}

// options returns the Host options for this node.
func (f *groupFixture) options() Options {
	return Options{
		Host: f.system, Runtime: actors.Goroutines{},
		Image:        func() *metadata.Image { return f.image },
		Replica:      func(storage.RaftGroupID) *replica.Ref { return f.ref },
		ClusterTime:  f.clusterTime,
		SyncMetadata: f.syncMeta,
		Watchdog:     &f.watchdog,
		Logger:       slog.New(slog.DiscardHandler),
	}
}

// runCommand waits for a command and returns its rejection error, if any.
func runCommand(t *testing.T, c *Host[*group.Coordinator], run Command[*group.Coordinator]) *protocol.Error {
	t.Helper()
	outcome := make(chan *protocol.Error, 1)
	c.Do("group", func(now int64, machine *group.Coordinator) {
		run(now, machine)
		outcome <- nil
	}, func(err *protocol.Error) { outcome <- err })
	select {
	case err := <-outcome:
		return err
	case <-time.After(polltest.HangTimeout):
		t.Fatal("timed out waiting for the command")
		return nil
	}
}

func commitOffset(t *testing.T, c *Host[*group.Coordinator], at int64) {
	t.Helper()
	r := kmsg.NewPtrOffsetCommitRequest()
	topic, p := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
	topic.Topic, p.Offset = "t", at
	topic.Partitions = append(topic.Partitions, p)
	r.Version, r.Group, r.Generation, r.Topics = 9, "group", -1, append(r.Topics, topic)
	response := make(chan int16, 1)
	rejection := runCommand(t, c, func(now int64, machine *group.Coordinator) {
		machine.Commit(now, r, func(string) ([16]byte, int) { return [16]byte{1}, 1 }, func(r kmsg.Response) {
			response <- r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		})
	})
	if rejection != nil {
		t.Fatal(rejection)
	}
	select {
	case code := <-response:
		if code != 0 {
			t.Fatal(kerr.ErrorForCode(code))
		}
	case <-time.After(polltest.HangTimeout):
		t.Fatal("timed out waiting for the commit response")
	}
}

func committedOffset(t *testing.T, c *Host[*group.Coordinator]) (at int64) {
	t.Helper()
	if rejection := runCommand(t, c, func(_ int64, machine *group.Coordinator) {
		at = machine.Fetch("group", "t", [16]byte{1}, []int32{0})[0].Offset
	}); rejection != nil {
		t.Fatal(rejection)
	}
	return at
}

// Acknowledged offsets survive a coordinator restart.
func TestCoordinatorLoadsCommittedOffsets(t *testing.T) {
	o := newGroupFixture(t)
	first := o.newHost()
	if at := committedOffset(t, first); at != -1 {
		t.Errorf("initial offset = %d, want -1", at)
	}
	commitOffset(t, first, 5)
	commitOffset(t, first, 7)
	if at := committedOffset(t, o.restartHost(first)); at != 7 {
		t.Errorf("offset after restart = %d, want 7", at)
	}
}

// restartHost closes c and returns a new Host.
func (f *groupFixture) restartHost(c *Host[*group.Coordinator]) *Host[*group.Coordinator] {
	c.Close()
	return f.newHost()
}

func TestStoppedCoordinatorReloads(t *testing.T) {
	o := newGroupFixture(t)
	c := o.newHost()
	commitOffset(t, c, 5)
	c.StopCoordinator(raftGroup)
	for limit := polltest.Deadline(); ; { // Retry until the old actor releases its name.
		outcome := runCommand(t, c, func(int64, *group.Coordinator) {})
		if outcome == nil {
			break
		}
		if outcome.Kafka != kerr.CoordinatorNotAvailable || time.Now().After(limit) {
			t.Fatal(outcome)
		}
	}
	if at := committedOffset(t, c); at != 5 {
		t.Errorf("offset = %d, want 5", at)
	}
}

func TestUnavailableCoordinatorErrors(t *testing.T) {
	o := newGroupFixture(t)
	c := o.newHost()
	never := func(int64, *group.Coordinator) { t.Error("command ran unexpectedly") }
	expectError := func(name string, want *kerr.Error) {
		t.Helper()
		if got := runCommand(t, c, never); got == nil || got.Kafka != want {
			t.Errorf("%s: %v, want %s", name, got, want.Message)
		}
	}
	if n := c.DoAll(func(int64, *group.Coordinator) {}, func(*protocol.Error) {}); n != 1 {
		t.Errorf("node leads %d partitions, want 1", n)
	}
	ref := o.ref
	o.ref = nil
	expectError("partition on another node", kerr.NotCoordinator)
	if n := c.DoAll(never, func(*protocol.Error) {}); n != 0 {
		t.Errorf("node leads %d partitions, want 0", n)
	}
	o.ref = ref
	image := o.image
	o.image = &metadata.Image{}
	expectError("missing topic", kerr.NotCoordinator)
	o.image = image
	c.Close()
	expectError("closed host", kerr.CoordinatorNotAvailable)
}
