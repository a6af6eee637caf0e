package replicamgr

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// failingCheckpointStore fails Checkpoint while err is set.
type failingCheckpointStore struct {
	storage.Store
	err error
}

func (s *failingCheckpointStore) Checkpoint(r storage.ReplicaID) (*storage.Checkpoint, error) {
	if s.err != nil {
		return nil, s.err
	}
	return s.Store.Checkpoint(r)
}

// stubHost runs no actors. Spawn returns spawnErr.
type stubHost struct{ spawnErr error }

func (h *stubHost) Spawn(string, actors.Actor) (actors.Address, error) {
	return noopAddress{}, h.spawnErr
}

type noopAddress struct{}

func (noopAddress) Send(any)         {}
func (noopAddress) Stop(done func()) { done() }

// bootstrapAppend returns the bootstrap write of a Raft group whose only replica is 7.
func bootstrapAppend(s storage.RaftGroupID) storage.Append {
	return InitialAppend(metadata.PlacedReplica{
		Partition: &metadata.Partition{RaftGroup: s, InitialReplicas: []storage.ReplicaID{7}},
		Replica:   metadata.Replica{ID: 7, Bootstrap: true},
	})
}

// localAssignment assigns replica 7 to node 1 as an established member.
func localAssignment(s storage.RaftGroupID) map[storage.RaftGroupID]metadata.PlacedReplica {
	p := &metadata.Partition{RaftGroup: s, Topic: "t", Replicas: []metadata.Replica{{ID: 7, Node: 1}}}
	return map[storage.RaftGroupID]metadata.PlacedReplica{s: {Partition: p, Replica: p.Replicas[0]}}
}

// newTestManager returns a Manager with stub dependencies.
func newTestManager(nodeCtx *nodectx.Node, disk storage.Store, host actors.Host) *Manager {
	return &Manager{
		Options: Options{
			Disk:         disk,
			Host:         host,
			Space:        ampleSpace{},
			Leaders:      stubLeaderTracker{},
			Coordinators: noopCoordinators{},
			Memory:       noBudget{},
		},
		nodeCtx: nodeCtx, replicas: &Replicas{}, lost: newLossTracker(), repairSlots: newSlots(maxRepairRequests),
	}
}

// A transient open failure is retried. Only a corrupt replica is marked lost, because a replacement
// may have no source to copy from.
func TestTransientOpenErrorIsRetried(t *testing.T) {
	many := errors.New("too many open files")
	for _, c := range []struct {
		name        string
		read, spawn error
		lost        int
	}{
		{"read error", many, nil, 0},
		{"the store is closing", storage.ErrClosed, nil, 0},
		{"no actor can be started", nil, many, 0},
		{"corrupt checkpoint", storage.ErrCorrupt, nil, 1},
	} {
		disk, host := &failingCheckpointStore{Store: memory.New()}, &stubHost{}
		if err := disk.Write([]storage.Append{bootstrapAppend(256)}); err != nil {
			t.Fatal(err)
		}
		nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
		mgr := newTestManager(nodeCtx, disk, host)
		disk.err, host.spawnErr = c.read, c.spawn
		if err := mgr.addReplicas(localAssignment(256)); err != nil {
			t.Fatal(err)
		}
		if got := mgr.Lost(); len(got) != c.lost || mgr.retryOpen != (c.lost == 0) {
			t.Errorf("%s: unexpected lost = %v, retryOpen = %v", c.name, got, mgr.retryOpen)
		}
		disk.err, host.spawnErr = nil, nil
		if err := mgr.addReplicas(localAssignment(256)); err != nil {
			t.Fatal(err)
		}
		if c.lost == 0 && (mgr.replicas.Get(256) == nil || mgr.retryOpen) {
			t.Errorf("%s: replica not opened on retry", c.name)
		}
	}
}

// stableMembership is a Membership whose node is never removed.
type stableMembership struct{ Membership }

func (stableMembership) UpdatePeers(*metadata.Image)       {}
func (stableMembership) CheckRemoved(*metadata.Image) bool { return false }

// A replica that is corrupt at open never runs. It is deleted once it has been replaced, and not
// earlier.
func TestUnopenedCorruptReplicaDeletedAfterReplacement(t *testing.T) {
	disk := &failingCheckpointStore{Store: memory.New(), err: storage.ErrCorrupt}
	if err := disk.Write([]storage.Append{bootstrapAppend(256)}); err != nil {
		t.Fatal(err)
	}
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetIdentity(&storage.Node{Incarnation: 1})
	mgr := newTestManager(nodeCtx, disk, &stubHost{})
	mgr.Membership, mgr.Writer = stableMembership{}, syncWriter{disk: disk}
	mgr.upToDate.Store(true)
	for _, c := range []struct {
		name     string
		replicas []metadata.Replica
		onDisk   bool
	}{
		{"not replaced", []metadata.Replica{{ID: 7, Node: 1, Incarnation: 1}}, true},
		{"replaced", []metadata.Replica{{ID: 8, Node: 1, Incarnation: 1, Pending: true}}, false},
	} {
		i := metadata.NewMachine().Image()
		i.Topics["t"] = &metadata.Topic{
			Name:       "t",
			Partitions: []*metadata.Partition{{RaftGroup: 256, Topic: "t", Replicas: c.replicas}},
		}
		i.RaftGroups[256] = metadata.RaftGroupRef{Topic: "t"}
		if err := mgr.reconcileImage(i); err != nil {
			t.Fatal(err)
		}
		states, err := loadStates(mgr.Disk)
		if _, exists := states[7]; err != nil || exists != c.onDisk {
			t.Errorf("%s: unexpected on disk = %v, error %v", c.name, exists, err)
		}
	}
}

// stubLeaderTracker ignores all notifications.
type stubLeaderTracker struct{ LeaderTracker }

func (stubLeaderTracker) OnViewChanged(*replica.View)          {}
func (stubLeaderTracker) OnReplicaRemoved(storage.RaftGroupID) {}
func (stubLeaderTracker) OnLeaderRegistered()                  {}

// noopCoordinators ignores replica removals.
type noopCoordinators struct{ Coordinators }

func (noopCoordinators) StopRaftGroup(storage.RaftGroupID) {}

// ampleSpace always reports free space.
type ampleSpace struct{ SpaceMonitor }

func (ampleSpace) HasSpace() bool { return true }

// syncHost hosts one actor and processes its messages before Send returns.
type syncHost struct {
	noopAddress
	actor   actors.Actor
	waiting []any
	running bool
}

func (h *syncHost) Spawn(_ string, a actors.Actor) (actors.Address, error) {
	h.actor = a
	return h, nil
}

func (h *syncHost) Send(m any) {
	h.waiting = append(h.waiting, m)
	for !h.running && len(h.waiting) > 0 {
		now := h.waiting
		h.waiting, h.running = nil, true
		h.actor.HandleBatch(now)
		h.running = false
	}
}

// noopTransport is the transport of a node without peers.
type noopTransport struct{ transport.Transport }

func (noopTransport) Flush() {}

// callbackLeaderTracker calls onUpdate on every leadership notification.
type callbackLeaderTracker struct {
	stubLeaderTracker
	onUpdate func()
}

func (t callbackLeaderTracker) OnViewChanged(*replica.View) { t.onUpdate() }
func (t callbackLeaderTracker) OnLeaderRegistered()         { t.onUpdate() }

// A sole voter may become leader before it is in the replica table. Waiters, such as topic
// creation, must be woken after it is added.
func TestWaitersNotifiedOfLeaderElectedBeforePublish(t *testing.T) {
	disk := memory.New()
	if err := disk.Write([]storage.Append{bootstrapAppend(256)}); err != nil {
		t.Fatal(err)
	}
	nodeCtx := nodectx.New(nodectx.Options{
		ID:        1,
		Runtime:   actors.Goroutines{},
		Transport: noopTransport{},
		Log:       slog.New(slog.DiscardHandler),
	})
	mgr, found := newTestManager(nodeCtx, disk, &syncHost{}), false
	mgr.Writer = syncWriter{disk: disk}
	mgr.Leaders = callbackLeaderTracker{onUpdate: func() {
		ref := mgr.replicas.Get(256)
		found = found || ref != nil && ref.View().Role == replica.Leader
	}}
	if err := mgr.addReplicas(localAssignment(256)); err != nil {
		t.Fatal(err)
	}
	if role := mgr.replicas.Get(256).View().Role; role != replica.Leader || !found {
		t.Errorf("got role %v, seen by waiter %v; want leader, true", role, found)
	}
}

type noBudget struct{}

func (noBudget) CacheBytes(int64) int        { return 0 }
func (noBudget) IsWriteBacklogOverrun() bool { return false }
