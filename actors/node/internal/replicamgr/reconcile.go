package replicamgr

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Reconcile makes the running replicas match every new image, until the node stops.
func (hs *Hosting) Reconcile() {
	for {
		next := hs.here.ImageChanged.Changed()
		hs.errands.run()
		if err := hs.match(hs.here.Image()); err != nil {
			hs.here.FatalUnlessStopping(err)
			return
		}
		again := actors.Forever
		if hs.unopened {
			again = openAgain
		}
		if hs.here.Wait(again, next, hs.here.Stopping, hs.errands.due) == 1 {
			return
		}
	}
}

// openAgain is the pause before another try to open replicas.
const openAgain = 5 * time.Second

// match starts what the image places here and does not run, stops what it does not place here
// any more, and tells the rest of changed members.
func (hs *Hosting) match(i *metadata.Image) error {
	hs.Membership.UpdatePeers(i)
	if hs.Membership.CheckRemoved(i) {
		return nil
	}
	placed := i.ReplicasOnNode(hs.here.ID, hs.here.Identity().Incarnation)
	hs.placed.Store(int64(len(placed)))
	if p, ok := i.MetaReplicaOnNode(hs.here.ID, hs.here.Identity().Incarnation); ok {
		placed[metadata.MetaRaftGroup] = p
	}
	var gone []storage.RaftGroupID
	missing := make(map[storage.RaftGroupID]metadata.PlacedReplica)
	running := hs.replicas.now()
	for _, s := range running.raftGroups {
		h := running.byRaftGroup[s]
		p, ok := placed[s]
		switch {
		case ok && p.Replica.ID == h.ref.Replica:
			hs.tellMembers(h, p.Partition, i.Index)
		case s != metadata.MetaRaftGroup:
			gone = append(gone, s)
		}
	}
	for s, p := range placed {
		if h := running.byRaftGroup[s]; s != metadata.MetaRaftGroup && (h == nil || h.ref.Replica != p.Replica.ID) {
			missing[s] = p
		}
	}
	over := hs.lost.settle(i)
	hs.remove(gone)
	if at := hs.sweepAt.Load(); at != 0 && i.Index >= at {
		hs.sweepAt.Store(0)
		hs.Write(hs.swept(placed))
		hs.upToDate.Store(true)
	}
	if hs.upToDate.Load() {
		hs.Write(append(hs.buried(i), hs.neverOpened(over)...))
	}
	return hs.add(missing)
}

func (hs *Hosting) tellMembers(h *hosted, p *metadata.Partition, index uint64) {
	members := replica.MembersOf(p)
	if h.version != p.Version || !slices.Equal(h.members, members) {
		h.members, h.version = members, p.Version
		h.ref.Send(&replica.MembersChanged{Members: members, Version: p.Version, Index: index})
	}
}

// remove stops replicas and deletes what they hold.
func (hs *Hosting) remove(raftGroups []storage.RaftGroupID) {
	if len(raftGroups) == 0 {
		return
	}
	running := hs.replicas.now().byRaftGroup
	hs.replicas.change(nil, raftGroups)
	var stops []func(done func())
	var removes []storage.Append
	for _, s := range raftGroups {
		h := running[s]
		stops = append(stops, h.address.Stop)
		hs.Leaders.OnReplicaRemoved(s)
		hs.Groups.Forget(s)
		removes = append(removes, storage.Append{State: storage.State{RaftGroup: s, Replica: h.ref.Replica}, Remove: true})
	}
	actors.AwaitAll(hs.here, stops...)
	hs.Write(removes)
}

// add opens replicas, writing first what those begin with that the store does not know.
func (hs *Hosting) add(missing map[storage.RaftGroupID]metadata.PlacedReplica) error {
	hs.unopened = false
	if len(missing) == 0 {
		return nil
	}
	states, err := hs.states()
	if err != nil {
		return err
	}
	suspect := hs.Disk.SuspectReplicas()
	var begins []storage.Append
	newest := hs.Disk.MaxCreatedReplica()
	for _, s := range slices.Sorted(maps.Keys(missing)) {
		p := missing[s]
		newest = max(newest, p.Replica.ID)
		cause, bad := suspect[p.Replica.ID]
		_, known := states[p.Replica.ID]
		switch {
		case hs.Disk.IsRemoved(p.Replica.ID):
			delete(missing, s) // the image is one of before: __meta is being replayed after a restart
		case bad:
			delete(missing, s)
			hs.lose(p, cause)
		case !known && hs.forgotten(p):
			delete(missing, s)
		case !known:
			a := Begin(p)
			states[p.Replica.ID] = a.State
			begins = append(begins, a)
		}
	}
	if err := hs.beginAll(begins, newest); err != nil {
		return err
	}
	hs.publish(hs.openAll(missing, states))
	return nil
}

// publish lets replicas be found. They run since they were opened, and may have won an election.
func (hs *Hosting) publish(added map[storage.RaftGroupID]*hosted) {
	hs.replicas.change(added, nil)
	for _, h := range added {
		if h.ref.View().Role == replica.Leader {
			hs.Leaders.OnLeaderRegistered()
			return
		}
	}
}

// openAll returns the replicas that could be opened. One that is damaged is lost; one that only
// could not be read now is tried again: its data is good, and may be the last there is.
func (hs *Hosting) openAll(missing map[storage.RaftGroupID]metadata.PlacedReplica, states map[storage.ReplicaID]storage.State) map[storage.RaftGroupID]*hosted {
	added := make(map[storage.RaftGroupID]*hosted, len(missing))
	var passing error
	for _, s := range slices.Sorted(maps.Keys(missing)) {
		p := missing[s]
		r, err := hs.open(p, states[p.Replica.ID])
		switch {
		case errors.Is(err, errPassing):
			passing = err
		case err != nil:
			hs.lose(p, err)
		default:
			added[s] = r
		}
	}
	if passing != nil && !hs.here.Stopped() {
		hs.unopened = true
		hs.here.Log.Error("replicas cannot be opened now, and are tried again", "error", passing)
	}
	return added
}

// forgotten reports whether a replica was here once that the disk does not know, and has another
// one take its place.
func (hs *Hosting) forgotten(p metadata.PlacedReplica) bool {
	member := !p.Replica.Bootstrap && !p.Replica.Pending
	switch {
	case !member && p.Replica.ID > hs.Disk.MaxCreatedReplica():
		return false
	// an old image may name one that was deleted before it was ever here
	case member || hs.upToDate.Load():
		hs.lose(p, errForgotten)
	}
	return true
}

// beginAll has replicas begin, and notes up to which one all were: a founding one that began again,
// on a disk that has lost all of it, would vote a second time. Those that the disk knows count as
// well, or nobody would ever make up for a note that a crash prevented or the disk lost. Ids are
// given out in order, so the newest that is missing tells of all. It is noted once they are
// durable: who crashes in between does not take one for forgotten that never was.
func (hs *Hosting) beginAll(begins []storage.Append, newest storage.ReplicaID) error {
	hs.Write(begins)
	if newest == hs.Disk.MaxCreatedReplica() {
		return nil
	}
	return hs.Disk.SetMaxCreatedReplica(newest)
}

var errForgotten = errors.New("it was a member of its shard, and the disk knows nothing of it")

// Begin returns what a replica begins with that was never on this disk: the founding of its shard,
// or nothing.
func Begin(p metadata.PlacedReplica) storage.Append {
	if p.Replica.Bootstrap {
		return raft.Bootstrap(p.Partition.RaftGroup, p.Replica.ID, p.Partition.InitialReplicas, nil)
	}
	return raft.Join(p.Partition.RaftGroup, p.Replica.ID)
}

func (hs *Hosting) open(p metadata.PlacedReplica, state storage.State) (*hosted, error) {
	h := &hosted{members: replica.MembersOf(p.Partition), version: p.Partition.Version}
	var err error
	h.ref, err = replica.OpenPartition(hs.options(state, h), hs.spawner(h))
	if err != nil {
		return nil, fmt.Errorf("%s-%d: %w", p.Partition.Topic, p.Partition.Index, err)
	}
	return h, nil
}
