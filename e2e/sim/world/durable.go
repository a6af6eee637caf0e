package world

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// counts notes the members by which an elected replica counts. It does from its election on, before
// it shows itself as the leader: its first entry may commit a change of members that it had not
// applied, and is itself committed by those before the change.
func (k *shadow) counts(v, before *replica.View) {
	led := k.led[v.Epoch]
	if led[0] == nil && before != nil && before.Epoch == v.Epoch {
		led[0] = before.Conf
	}
	if led[0] != v.Conf {
		led = [2]*raftpb.ConfState{v.Conf, led[0]}
	}
	k.led[v.Epoch] = led
}

// durable counts where an entry that was just shown to be committed would survive the loss of all
// power. It was committed by the members of its time: those that its leader counted by, which may
// be behind the view's (a leader with a slow disk applies a change of members after its followers),
// or those of the view, or of the one before.
func (w *World) durable(v, before *replica.View, index uint64, seal memory.EntryInfo) {
	confs := []*raftpb.ConfState{v.Conf}
	if before != nil && before.Conf != v.Conf {
		confs = append(confs, before.Conf)
	}
	k := w.Checks.RaftGroup(v.RaftGroup)
	for epoch := int32(seal.Term); epoch <= v.Epoch; epoch++ {
		for _, c := range k.led[epoch] {
			if c != nil {
				confs = append(confs, c)
			}
		}
	}
	have := w.holders(v.RaftGroup, index, seal)
	if w.Checks.RaftGroup(v.RaftGroup).topic == (metadata.TopicID{}) && v.RaftGroup != metadata.MetaRaftGroup {
		return // no image that was looked at has the shard yet
	}
	for _, c := range confs {
		if majority(c.GetVoters(), have) && (len(c.GetVotersOutgoing()) == 0 || majority(c.GetVotersOutgoing(), have)) {
			return
		}
	}
	w.Violate(DurableFirst, "entry %d of shard %d is shown as committed by replica %d, and durable on %v of %v", index, v.RaftGroup, v.Replica, have, v.Conf)
}

func majority(of []uint64, have []storage.ReplicaID) bool {
	n := 0
	for _, r := range of {
		if slices.Contains(have, storage.ReplicaID(r)) {
			n++
		}
	}
	return n > len(of)/2
}

// holders are the replicas of a shard that hold an entry, or have no need of it any more, whatever
// happens to the power.
func (w *World) holders(s storage.RaftGroupID, index uint64, seal memory.EntryInfo) (have []storage.ReplicaID) {
	k := w.Checks.RaftGroup(s)
	for _, r := range k.order {
		store := w.Machines[k.members[r]].Disk.Store
		// it was deleted or moved, and this node has heard of it, or it had the entry until its disk was
		// tampered with
		if store.IsRemoved(r) || w.Checks.forgotten[r] != "" {
			have = append(have, r)
			continue
		}
		there, ok := store.EntryInfo(memory.Durable, r, index)
		state, known := store.State(memory.Durable, r)
		if known && (ok && there.Term == seal.Term && there.CRC == seal.CRC && state.Term >= seal.Term || state.Start.Index >= index) {
			have = append(have, r)
		}
	}
	return have
}
