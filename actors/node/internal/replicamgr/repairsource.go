package replicamgr

import (
	"errors"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/storage"
)

// readForRepair returns the response to a repair request. The entries come from any local replica
// of the Raft group that is in service, whether or not it is running. If every replica needs a
// repair in order to open, none of them is.
//
// A response without entries starts at the next entry that this node may have. It skips only
// entries that are certain to be absent or corrupt, because the status can then advise to give up
// their records.
func (mgr *Manager) readForRepair(p *raft.ChunkRequest, maxBytes uint64) *raft.Chunk {
	c := &raft.Chunk{RaftGroup: p.RaftGroup, To: p.From, Stream: p.Stream, First: p.Next, Unavailable: true}
	r := mgr.localReplicaOf(p.RaftGroup)
	if r == 0 || mgr.isOutOfService(r) {
		return c
	}

	last := p.Upto
	if !mgr.isCommittedOnDisk(p.RaftGroup, r, last) && !mgr.containsAnchor(r, p) {
		last = mgr.committedOnDisk(p.RaftGroup, r)
	}
	if last < p.Next {
		// A leader can have applied entries that its disk lacks.
		ref := mgr.runningReplica(p.RaftGroup, r)
		isApplied := ref != nil && ref.View().Applied() >= p.Next
		if state, err := State(mgr.Disk, r); err == nil && state.Last.Index < p.Next && !isApplied {
			c.First = p.Upto + 1
		}
		return c
	}

	entries, err := copyReader{store: mgr.Store()}.Entries(r, p.Next, last+1, maxBytes)
	if d := storage.DamageOf(err); d != nil {
		c.First = d.Last + 1
	}
	if errors.Is(err, storage.ErrOutOfRange) {
		if state, err := State(mgr.Disk, r); err == nil && p.Next <= state.Start.Index {
			c.First, c.StartTerm = state.Start.Index+1, state.Start.Term
		}
	}
	if err != nil {
		return c
	}

	c.Entries, c.Unavailable, c.Committed = entries, false, true
	return c
}

// containsAnchor reports whether a local log contains a request's anchor. By Raft's log matching
// property, it then contains the requested entries, which the requester knows to be committed.
func (mgr *Manager) containsAnchor(r storage.ReplicaID, p *raft.ChunkRequest) bool {
	if p.Anchor.Index < p.Upto {
		return false
	}
	entries, err := mgr.Disk.Entries(r, p.Anchor.Index, p.Anchor.Index+1, 0)
	return err == nil && entries[0].GetTerm() == p.Anchor.Term
}

// localReplicaOf returns the newest replica of a Raft group on this disk, or 0. It ignores suspect
// replicas that are not running.
func (mgr *Manager) localReplicaOf(s storage.RaftGroupID) (newest storage.ReplicaID) {
	if ref := mgr.replicas.Get(s); ref != nil {
		return ref.Replica
	}

	states, _ := mgr.Disk.Replicas() // fails only if the store is closed
	for _, state := range states {
		if state.RaftGroup == s {
			newest = state.Replica
		}
	}
	return newest
}
