package replicamgr

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// A node that has just started does not tell what it has before it has opened all of it: what it
// left out would be given up as lost.
func TestOnlyWhoHasOpenedAllTellsWhatIsLeft(t *testing.T) {
	const raftGroup, commit = 256, 70
	placed := placedHere(raftGroup)[raftGroup]
	for _, c := range []struct {
		name  string
		begun storage.ReplicaID
		disk  bool   // it knows the replica
		meta  bool   // __meta runs
		image uint64 // the last entry that it shows
		then  func(*Manager) error
		tells bool
	}{
		{"nothing runs", 7, true, false, commit, nil, false},
		{"the metadata is that of a checkpoint", 7, true, true, commit - 1, openIt, false},
		{"the replica is still to be opened", 7, true, true, commit, nil, false},
		{"the replica is still to begin", 0, false, true, commit, nil, false},
		{"the replica runs", 7, true, true, commit, openIt, true},
		{"the replica is out of service", 7, true, true, commit, func(mgr *Manager) error { mgr.markLost(placed, errors.New("a byte is wrong")); return nil }, true},
		{"the replica was deleted", 7, false, true, commit, nil, true},
	} {
		mgr := seeing(placed, c.image, &crowd{})
		if c.disk {
			if err := mgr.Disk.Write([]storage.Append{founded(raftGroup)}); err != nil {
				t.Fatal(err)
			}
		}
		if err := mgr.Disk.SetMaxCreatedReplica(c.begun); err != nil {
			t.Fatal(err)
		}
		if c.meta {
			mgr.replicas.update(map[storage.RaftGroupID]*localReplica{metadata.MetaRaftGroup: {ref: &replica.Ref{Replica: 1}, minImageIndex: commit}}, nil)
		}
		if c.then != nil {
			if err := c.then(mgr); err != nil {
				t.Fatal(err)
			}
		}
		left, err := mgr.Survivors()
		if (err == nil) != c.tells || c.tells && len(left) != len(mgr.replicas.All())-1+len(mgr.Lost()) {
			t.Errorf("%s: it tells of %+v, %v", c.name, left, err)
		}
	}
}

// A node whose replica of the metadata was lost is let in again, and has a blank one at first. It
// knows of none of its partitions then: who took that for all that is left would give them up.
func TestABlankReplicaOfTheMetadataTellsOfNothing(t *testing.T) {
	mgr := seeing(placedHere(256)[256], 0, &crowd{})
	mgr.nodeCtx.SetIdentity(&storage.Node{NodeID: 1, BootstrapMembers: map[storage.NodeID]uint64{1: 5}})
	mgr.nodeCtx.SetImage(metadata.NewMachine().Image())
	if err := mgr.Disk.Write([]storage.Append{founded(256), raft.Join(metadata.MetaRaftGroup, 9)}); err != nil {
		t.Fatal(err)
	}
	mgr.Membership = entrant(70)
	if err := mgr.OpenMeta(); err != nil {
		t.Fatal(err)
	}
	if left, err := mgr.Survivors(); err == nil {
		t.Errorf("it tells of %+v", left)
	}
	if lost, err := mgr.handleMetaLost(2, rpc.Empty{}); !lost || err != nil {
		t.Errorf("it has not lost the metadata: %v", err)
	}
}

// entrant is a node that was let in with replica 9 of __meta, as of this entry.
type entrant uint64

func (e entrant) MetaState() (storage.State, replica.Members, uint64, error) {
	return raft.Join(metadata.MetaRaftGroup, 9).State, nil, uint64(e), nil
}

func (entrant) UpdatePeers(*metadata.Image)       {}
func (entrant) CheckRemoved(*metadata.Image) bool { return false }
func (entrant) IsReplicaExpendable(storage.RaftGroupID) (spared, known bool) {
	return false, false
}

// Who asks what is left does so while the members of __meta change.
func TestWhatIsLeftIsToldWhileMembersChange(t *testing.T) {
	mgr := seeing(placedHere(256)[256], 70, &crowd{})
	mgr.Membership = entrant(70)
	err := mgr.Disk.Write([]storage.Append{founded(256), raft.Join(metadata.MetaRaftGroup, 9)})
	if err := errors.Join(err, openIt(mgr), mgr.OpenMeta()); err != nil {
		t.Fatal(err)
	}
	var moved sync.WaitGroup
	moved.Go(func() {
		mgr.notifyMembersChanged(mgr.replicas.snapshot().byRaftGroup[metadata.MetaRaftGroup], &metadata.Partition{Version: 71}, 1)
	})
	if left, err := mgr.Survivors(); err != nil || len(left) != 2 {
		t.Errorf("it tells of %+v, %v", left, err)
	}
	moved.Wait()
}

// asleep is a node that came back with an image of before a partition was made. It has the
// partition's one replica, 7, on disk.
func asleep(t *testing.T) *Manager {
	mgr := seeing(placedHere(256)[256], 70, &crowd{})
	i := metadata.NewMachine().Image()
	i.Index, i.NextReplica = 70, 7
	mgr.nodeCtx.SetImage(i)
	mgr.Writer = direct{disk: mgr.Disk}
	a := founded(256)
	a.State.Replica = 6 // deleted before that image
	if err := mgr.Disk.Write([]storage.Append{founded(256), a}); err != nil {
		t.Fatal(err)
	}
	mgr.replicas.update(map[storage.RaftGroupID]*localReplica{metadata.MetaRaftGroup: {ref: &replica.Ref{Replica: 1}, minImageIndex: 70}}, nil)
	return mgr
}

// What was committed last the disk does not tell, and without a leader of __meta nobody does. A
// replica that was placed by it is told of all the same, and can go on: it may be the only one.
func TestWhatTheImageIsTooOldToPlaceIsLeftToo(t *testing.T) {
	mgr := asleep(t)
	left, err := mgr.Survivors()
	if err != nil || len(left) != 1 || left[0].Replica != 7 || left[0].RaftGroup != 256 || left[0].Commit != raft.BootstrapPosition.Index || !slices.Equal(left[0].Voters, []storage.ReplicaID{7}) {
		t.Fatalf("it tells of %+v, %v", left, err)
	}
	before, err := mgr.State(7)
	if err != nil {
		t.Fatal(err)
	}
	a := before
	a.Last.Index++
	lost := &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(uint64(8))}}}
	data, err := proto.Marshal(lost)
	if err != nil {
		t.Fatal(err)
	}
	e := &raftpb.Entry{Type: raftpb.EntryConfChangeV2.Enum(), Index: new(a.Last.Index), Term: new(a.Last.Term), Data: data}
	if err := mgr.Disk.Write([]storage.Append{{State: a, Entries: []*raftpb.Entry{e}}}); err != nil {
		t.Fatal(err)
	}
	step := recovery.Step{RaftGroup: 256, Replica: 7, Lost: []storage.ReplicaID{8}, Term: before.Term + 1}
	if err := mgr.forceReplica(step); err != nil {
		t.Fatal(err)
	}
	if s, err := mgr.State(7); err != nil || s.Term != step.Term || s.Commit != a.Last.Index+1 {
		t.Errorf("it goes on from %+v, %v", s, err)
	}
	mgr.markLost(placedHere(256)[256], errors.New("a byte is wrong"))
	if mgr.forceReplica(recovery.Step{RaftGroup: 256, Replica: 7, Lost: []storage.ReplicaID{7}, Term: 99}) == nil {
		t.Error("a replica that is out of service goes on")
	}
}

func openIt(mgr *Manager) error { return mgr.addReplicas(placedHere(256)) }

// seeing is a Hosting on node 1 with an empty disk, whose image places one replica there.
func seeing(placed metadata.PlacedReplica, image uint64, host actors.Host) *Manager {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetIdentity(&storage.Node{NodeID: 1})
	i := metadata.NewMachine().Image()
	i.Index, i.Topics["t"] = image, &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{placed.Partition}}
	i.RaftGroups[placed.Partition.RaftGroup] = metadata.RaftGroupRef{Topic: "t"}
	nodeCtx.SetImage(i)
	return hostingOf(nodeCtx, memory.New(), host)
}

// ward is a host whose actors hear of damage, and of nothing else.
type ward struct{ nobody }

type patient struct {
	nobody
	actors.Actor
}

func (ward) Spawn(_ string, a actors.Actor) (actors.Address, error) { return patient{Actor: a}, nil }

func (p patient) Send(m any) {
	if _, ok := m.(*replica.CorruptionDetected); ok {
		p.HandleBatch([]any{m})
	}
}

// direct is a journal that writes at once.
type direct struct{ disk storage.Store }

func (d direct) Write(w groupcommit.Write) {
	if err := d.disk.Write([]storage.Append{w.Append}); err != nil {
		w.Refused(err)
		return
	}
	if w.Done != nil {
		w.Done()
	}
}

func (d direct) Writes(all []groupcommit.Write) {
	for _, w := range all {
		d.Write(w)
	}
}

// Damage that a recovery is the first to find takes one replica out of service. All others are told
// of when it asks again.
func TestADamagedReplicaDoesNotHideTheOthers(t *testing.T) {
	const raftGroup = 256
	mgr := seeing(placedHere(raftGroup)[raftGroup], 0, ward{})
	disk := mgr.Disk.(*memory.Store)
	mgr.Writer = direct{disk: disk}
	a := founded(raftGroup)
	a.State.Last.Index++
	a.Entries = []*raftpb.Entry{{Index: new(a.State.Last.Index), Term: new(a.State.Last.Term)}}
	if err := errors.Join(disk.Write([]storage.Append{a}), disk.SetMaxCreatedReplica(7), openIt(mgr)); err != nil {
		t.Fatal(err)
	}
	mgr.replicas.update(map[storage.RaftGroupID]*localReplica{metadata.MetaRaftGroup: {ref: &replica.Ref{Replica: 1}}}, nil)
	if left, err := mgr.Survivors(); err != nil || len(left) != 1 {
		t.Fatalf("while all is well it tells of %+v, %v", left, err)
	}
	disk.CorruptEntry(7, a.State.Last.Index)
	if left, err := mgr.Survivors(); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("it tells of %+v, %v", left, err)
	}
	if left, err := mgr.Survivors(); err != nil || len(left) != 1 || !left[0].OutOfService {
		t.Errorf("asked again it tells of %+v, %v", left, err)
	}
}
