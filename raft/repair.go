package raft

import "github.com/troupe-mq/troupe/storage"

// The node repairs damaged entries without Raft (ADR 39). A read of such an entry fails with a
// storage.PendingRepair. That delays only the follower or the trim that needs the entry, and a
// later Ready repeats the read. If the state machine needs the entry, Ready fails, and the owner
// must open the replica again after the repair.

// CommittedOnDisk returns the index up to which the store contains the committed log. It can be
// lower than the commit index, because the write that replaces a conflicting entry can be in
// flight, and lower than a leader's applied index. It never decreases.
func (r *Replica) CommittedOnDisk() uint64 {
	if r.Restoring() {
		return r.durableCommit
	}
	return max(r.durableCommit, min(r.applied.Index, r.lastWritten()))
}

// LearnTerm records the term of a committed entry. A trim needs the term of its new log start,
// which damage can have destroyed after all other replicas have deleted that entry.
func (r *Replica) LearnTerm(p storage.Position) {
	if r.log.start.Index < p.Index && p.Index <= r.CommittedOnDisk() {
		r.log.rememberTerm(p)
	}
}

// DiscardThrough schedules the deletion of the applied entries up to index from a compacted log,
// whose checkpoint replaces them. It does nothing for other logs.
func (r *Replica) DiscardThrough(index uint64) {
	index = min(index, r.applied.Index)
	if r.compact && index > r.state.Start.Index {
		r.discardIndex = max(r.discardIndex, index)
		r.reclaimPending = true
	}
}

// repairStreamFlag distinguishes the stream IDs of repairs from those of downloads, which count
// from 1.
const repairStreamFlag = 1 << 63

// RepairStream returns the stream ID for a node's nth repair request.
func RepairStream(n uint64) uint64 { return repairStreamFlag | n }

// IsRepair reports whether p requests one chunk to replace damaged entries.
func (p *ChunkRequest) IsRepair() bool { return p.Stream&repairStreamFlag != 0 }

// IsRepair reports whether c responds to a repair request.
func (c *Chunk) IsRepair() bool { return c.Stream&repairStreamFlag != 0 }

// survivingTerm returns the term of the entry at index if err shows that only its data is damaged,
// and 0 otherwise.
func survivingTerm(err error, index uint64) uint64 {
	if d := storage.DamageOf(err); d != nil && d.First == index && storage.IsRepairPending(err) {
		return d.Term
	}
	return 0
}
