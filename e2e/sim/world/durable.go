package world

import (
	"hash/crc32"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// recordLeaderConf records the configuration that a leader uses for quorums. Recording starts at
// the election, before the replica publishes the leader role: its first entry may commit an
// unapplied membership change, and is itself committed under the previous configuration.
func (h *groupHistory) recordLeaderConf(v, before *replica.View) {
	confs := h.confsByEpoch[v.Epoch]
	if confs[0] == nil && before != nil && before.Epoch == v.Epoch {
		confs[0] = before.Conf
	}
	if confs[0] != v.Conf {
		confs = [2]*raftpb.ConfState{v.Conf, confs[0]}
	}
	h.confsByEpoch[v.Epoch] = confs
}

// checkDurableOnQuorum verifies that a newly committed entry would survive a total power failure.
// It accepts a quorum of the current view, the previous view or the leader's configuration. The
// latter may be older, because a leader with a slow disk applies membership changes after its
// followers.
func (w *World) checkDurableOnQuorum(v, before *replica.View, index uint64, entry memory.EntryInfo) {
	if w.RestoredFromBackup {
		return // The invariant is disabled, and the gap between the terms would make the check slow.
	}

	confs := []*raftpb.ConfState{v.Conf}
	if before != nil && before.Conf != v.Conf {
		confs = append(confs, before.Conf)
	}
	k := w.Checks.RaftGroup(v.RaftGroup)
	for epoch := int32(entry.Term); epoch <= v.Epoch; epoch++ {
		for _, c := range k.confsByEpoch[epoch] {
			if c != nil {
				confs = append(confs, c)
			}
		}
	}

	holders := w.durableReplicas(v.RaftGroup, index, entry)
	if w.Checks.RaftGroup(v.RaftGroup).topic == (metadata.TopicID{}) && v.RaftGroup != metadata.MetaRaftGroup {
		return // the Raft group is not yet in any observed image
	}

	for _, c := range confs {
		isJoint := len(c.GetVotersOutgoing()) > 0
		if hasQuorum(c.GetVoters(), holders) && (!isJoint || hasQuorum(c.GetVotersOutgoing(), holders)) {
			return
		}
	}

	w.ReportViolation(DurableBeforeAck,
		"entry %d of Raft group %d is committed on replica %d but durable only on %v, not a quorum of %v",
		index, v.RaftGroup, v.Replica, holders, v.Conf)
}

// CheckDurableCopies verifies that a record that p acknowledges is durable on at least want replicas.
func (w *World) CheckDurableCopies(p *Process, group storage.RaftGroupID, offset int64, want int) {
	leader := p.Node.Replica(group)
	if leader == nil {
		return
	}

	// The record is near the end of the log, unless the request was a late duplicate.
	for index := leader.View().Applied(); ; index-- {
		entry, retained := w.appliedEntry(p.Machine.Disk.Store, leader.View(), index)
		if !retained {
			return
		}
		if !startsAtOrBefore(entry, offset) {
			continue
		}

		if holders := w.durableReplicas(group, index, entry); len(holders) < want {
			w.ReportViolation(DurableBeforeAck,
				"%s acknowledged offset %d of Raft group %d, which is durable on %v; min.insync.replicas is %d",
				p.Name(), offset, group, holders, want)
		}
		return
	}
}

// appliedEntry returns an entry that a replica has applied. It can be unwritten, if the replica has
// applied it as the leader.
func (w *World) appliedEntry(store *memory.Store, v *replica.View, index uint64) (memory.EntryInfo, bool) {
	state, isStored := store.State(memory.Live, v.Replica)
	if !isStored || index <= state.Last.Index || v.RaftGroup == metadata.MetaRaftGroup {
		return store.EntryInfo(memory.Live, v.Replica, index)
	}

	entries, err := v.Source().Store.Entries(v.Replica, index, index+1, 0)
	if err != nil {
		w.ReportViolation(NoDataLoss, "replica %d cannot read entry %d, which it has applied: %v", v.Replica, index, err)
		return memory.EntryInfo{}, false
	}

	e := entries[0]
	crc := crc32.ChecksumIEEE(e.Data)
	return memory.EntryInfo{Term: e.GetTerm(), Type: int32(e.GetType()), CRC: crc, Data: e.Data}, true
}

// checkCommittedOnDisk verifies that a replica has synced the entries that it offers to repairs.
func (w *World) checkCommittedOnDisk(p *Process, ref *replica.Ref) {
	state, isStored := p.Machine.Disk.Store.State(memory.Durable, ref.Replica)
	if isStored && ref.CommittedOnDisk() > state.Last.Index && !w.HasLostState(ref.Replica) {
		w.ReportViolation(DurableBeforeAck, "%s: replica %d reports entry %d as stored, but its durable log ends at %d",
			p.Name(), ref.Replica, ref.CommittedOnDisk(), state.Last.Index)
	}
}

// startsAtOrBefore reports whether an entry contains records, the first of which is not after offset.
func startsAtOrBefore(entry memory.EntryInfo, offset int64) bool {
	if raftpb.EntryType(entry.Type) != raftpb.EntryNormal {
		return false
	}
	header, ok, _ := partition.ParseHeader(entry.Data)
	return ok && header.Kind == partition.KindRecords && header.BaseOffset <= offset
}

func hasQuorum(voters []uint64, holders []storage.ReplicaID) bool {
	n := 0
	for _, r := range voters {
		if slices.Contains(holders, storage.ReplicaID(r)) {
			n++
		}
	}
	return n > len(voters)/2
}

// durableReplicas returns the replicas that have persisted an entry or no longer need it.
func (w *World) durableReplicas(
	s storage.RaftGroupID, index uint64, entry memory.EntryInfo,
) (holders []storage.ReplicaID) {
	k := w.Checks.RaftGroup(s)
	for _, r := range k.memberIDs {
		store := w.Machines[k.members[r]].Disk.Store
		// Count replicas that were deliberately removed or lost state through fault injection.
		if store.IsRemoved(r) || w.Checks.lostState[r] != "" {
			holders = append(holders, r)
			continue
		}

		stored, ok := store.EntryInfo(memory.Durable, r, index)
		state, known := store.State(memory.Durable, r)
		hasEntry := ok && stored.Term == entry.Term && stored.CRC == entry.CRC && state.Term >= entry.Term
		isCompacted := state.Start.Index >= index
		if known && (hasEntry || isCompacted) {
			holders = append(holders, r)
		}
	}
	return holders
}
