package replicamgr

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// hiccup is a store whose checkpoints cannot be read while err is set.
type hiccup struct {
	storage.Store
	err error
}

func (h *hiccup) Checkpoint(r storage.ReplicaID) (*storage.Checkpoint, error) {
	if h.err != nil {
		return nil, h.err
	}
	return h.Store.Checkpoint(r)
}

// crowd is a host that has no room for one more actor while full is set.
type crowd struct{ full error }

func (c *crowd) Spawn(string, actors.Actor) (actors.Address, error) { return nobody{}, c.full }

type nobody struct{}

func (nobody) Send(any)         {}
func (nobody) Stop(done func()) { done() }

// founded is a shard's founding on the disk of its one replica, 7.
func founded(s storage.RaftGroupID) storage.Append {
	return InitialAppend(metadata.PlacedReplica{Partition: &metadata.Partition{RaftGroup: s, InitialReplicas: []storage.ReplicaID{7}}, Replica: metadata.Replica{ID: 7, Bootstrap: true}})
}

// placedHere has that replica on node 1, where it was for long.
func placedHere(s storage.RaftGroupID) map[storage.RaftGroupID]metadata.PlacedReplica {
	p := &metadata.Partition{RaftGroup: s, Topic: "t", Replicas: []metadata.Replica{{ID: 7, Node: 1}}}
	return map[storage.RaftGroupID]metadata.PlacedReplica{s: {Partition: p, Replica: p.Replicas[0]}}
}

// hostingOf makes a room on some disk.
func hostingOf(nodeCtx *nodectx.Node, disk storage.Store, host actors.Host) *Manager {
	return &Manager{
		Options: Options{Disk: disk, Host: host, Space: roomy{}, Leaders: unasked{}, Coordinators: ungrouped{}, CacheBytes: func(int64) int { return 0 }},
		nodeCtx: nodeCtx, replicas: &Replicas{}, lost: newLossTracker(),
	}
}

// A replica that cannot be opened now is opened later. Only one that is damaged is given up:
// another that takes its place may find nobody left to copy from.
func TestAPassingErrorCondemnsNoReplica(t *testing.T) {
	many := errors.New("too many open files")
	for _, c := range []struct {
		name       string
		read, room error
		lost       int
	}{
		{"nothing can be read", many, nil, 0},
		{"the store is closing", storage.ErrClosed, nil, 0},
		{"no actor can be started", nil, many, 0},
		{"the checkpoint is damaged", storage.ErrCorrupt, nil, 1},
	} {
		disk, host := &hiccup{Store: memory.New()}, &crowd{}
		if err := disk.Write([]storage.Append{founded(256)}); err != nil {
			t.Fatal(err)
		}
		nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
		mgr := hostingOf(nodeCtx, disk, host)
		disk.err, host.full = c.read, c.room
		if err := mgr.addReplicas(placedHere(256)); err != nil {
			t.Fatal(err)
		}
		if got := mgr.Lost(); len(got) != c.lost || mgr.retryOpen != (c.lost == 0) {
			t.Errorf("%s: lost are %v, and it is tried again: %v", c.name, got, mgr.retryOpen)
		}
		disk.err, host.full = nil, nil
		if err := mgr.addReplicas(placedHere(256)); err != nil {
			t.Fatal(err)
		}
		if c.lost == 0 && (mgr.replicas.Get(256) == nil || mgr.retryOpen) {
			t.Errorf("%s: it is not opened afterwards", c.name)
		}
	}
}

// member is the place of a node that stays in its cluster.
type member struct{ Membership }

func (member) UpdatePeers(*metadata.Image)       {}
func (member) CheckRemoved(*metadata.Image) bool { return false }

// A replica that is found damaged when it is opened never runs. It leaves the disk all the same
// when another one has taken its place, and not before.
func TestADamagedReplicaThatNeverRanLeavesTheDisk(t *testing.T) {
	disk := &hiccup{Store: memory.New(), err: storage.ErrCorrupt}
	if err := disk.Write([]storage.Append{founded(256)}); err != nil {
		t.Fatal(err)
	}
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetIdentity(&storage.Node{Incarnation: 1})
	mgr := hostingOf(nodeCtx, disk, &crowd{})
	mgr.Membership, mgr.Writer = member{}, direct{disk: disk}
	mgr.upToDate.Store(true)
	for _, c := range []struct {
		name     string
		replicas []metadata.Replica
		onDisk   bool
	}{
		{"it has no successor", []metadata.Replica{{ID: 7, Node: 1, Incarnation: 1}}, true},
		{"it has one", []metadata.Replica{{ID: 8, Node: 1, Incarnation: 1, Pending: true}}, false},
	} {
		i := metadata.NewMachine().Image()
		i.Topics["t"] = &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{{RaftGroup: 256, Topic: "t", Replicas: c.replicas}}}
		i.RaftGroups[256] = metadata.RaftGroupRef{Topic: "t"}
		if err := mgr.reconcileImage(i); err != nil {
			t.Fatal(err)
		}
		states, err := mgr.loadStates()
		if _, there := states[7]; err != nil || there != c.onDisk {
			t.Errorf("%s: it is on the disk: %v, %v", c.name, there, err)
		}
	}
}

// unasked is told of views.
type unasked struct{ LeaderTracker }

func (unasked) OnViewChanged(*replica.View)          {}
func (unasked) OnReplicaRemoved(storage.RaftGroupID) {}
func (unasked) OnLeaderRegistered()                  {}

// ungrouped has no coordinators.
type ungrouped struct{ Coordinators }

func (ungrouped) Forget(storage.RaftGroupID) {}

// roomy is a disk with room.
type roomy struct{ SpaceMonitor }

func (roomy) HasSpace() bool { return true }

// eager is a host of one actor, which has done all that follows from a message when Send returns.
type eager struct {
	nobody
	actor   actors.Actor
	waiting []any
	turning bool
}

func (e *eager) Spawn(_ string, a actors.Actor) (actors.Address, error) {
	e.actor = a
	return e, nil
}

func (e *eager) Send(m any) {
	e.waiting = append(e.waiting, m)
	for !e.turning && len(e.waiting) > 0 {
		now := e.waiting
		e.waiting, e.turning = nil, true
		e.actor.HandleBatch(now)
		e.turning = false
	}
}

// unlinked are the links of a node that is alone.
type unlinked struct{ transport.Transport }

func (unlinked) Flush() {}

// woken is somebody who looks at every word of leaderships.
type woken struct {
	unasked
	look func()
}

func (w woken) OnViewChanged(*replica.View) { w.look() }
func (w woken) OnLeaderRegistered()         { w.look() }

// A replica that is alone may lead before it can be found. Who waits for its leader, as the maker
// of a topic does, is woken once it can.
func TestALeaderThatIsQuickIsFound(t *testing.T) {
	disk := memory.New()
	if err := disk.Write([]storage.Append{founded(256)}); err != nil {
		t.Fatal(err)
	}
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Transport: unlinked{}, Log: slog.New(slog.DiscardHandler)})
	mgr, found := hostingOf(nodeCtx, disk, &eager{}), false
	mgr.Writer = direct{disk: disk}
	mgr.Leaders = woken{look: func() {
		ref := mgr.replicas.Get(256)
		found = found || ref != nil && ref.View().Role == replica.Leader
	}}
	if err := mgr.addReplicas(placedHere(256)); err != nil {
		t.Fatal(err)
	}
	if role := mgr.replicas.Get(256).View().Role; role != replica.Leader || !found {
		t.Errorf("it is a %v, and was found as the leader: %v", role, found)
	}
}
