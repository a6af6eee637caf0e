package raft

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// checkpointBytesPerEntry is the number of checkpoint bytes amortized by each applied entry. It
// models the fixed cost of writing and replaying an entry, regardless of its size.
const checkpointBytesPerEntry = 2 << 10

// checkpointDue reports whether enough entries were applied for the next write to include a
// checkpoint. A checkpoint contains the full state, so the interval grows with the state size to
// bound write amplification.
func (r *Replica) checkpointDue() bool {
	// A leader continues to apply entries while its disk hangs, and checkpoints would pile up in
	// memory.
	if r.pendingCheckpoints > 0 {
		return false
	}

	size := uint64(len(r.log.snap.Machine))
	return r.bytesSinceCheckpoint >= max(r.limits.CheckpointBytes, size) ||
		r.entriesSinceCheckpoint >= max(r.limits.CheckpointCount, size/checkpointBytesPerEntry)
}

// attachCheckpoint adds a state machine checkpoint to w and advances the log start past reclaimable
// entries.
//
// A checkpoint is the only persisted form of the state machine. A restart replays the entries after
// it, and snapshots are built from it, so the log start must never pass it. It can share a write
// with appended entries, and then costs no additional sync.
func (r *Replica) attachCheckpoint(w *pendingWrite) error {
	w.checkpoint = &storage.Checkpoint{
		Position: r.applied,
		Conf:     proto.Clone(r.conf).(*raftpb.ConfState),
		Machine:  r.machine.Snapshot(),
	}
	r.pendingCheckpoints++
	if r.reclaimPending {
		sizeDelay := uint64(len(w.checkpoint.Machine) / checkpointBytesPerTick)
		r.nextReclaimTick = r.tracker.now + reclaimIntervalTicks + sizeDelay
	}

	r.bytesSinceCheckpoint = 0
	r.entriesSinceCheckpoint = 0
	r.membersChanged = false
	r.reclaimPending = false

	start := r.clampToPins(r.reclaimableIndex())
	// While a snapshot is being restored, its log is not yet readable.
	if start <= r.state.Start.Index || r.Restoring() {
		return nil
	}

	term, err := r.termOfNewStart(start)
	if err != nil && r.log.termAwaitsRepair {
		r.reclaimPending = true // A later checkpoint advances the start.
		return nil
	}
	if err != nil {
		return fmt.Errorf("raft: compact up to %d: %w", start, err)
	}
	// The start advances in the same write as the checkpoint. If it became durable first, a crash could leave
	// the previous checkpoint without the entries that must be replayed after it.
	r.state.Start = storage.Position{Index: start, Term: term}
	w.start = r.state.Start
	return nil
}

// termOfNewStart returns the term of an applied entry that becomes the log start.
//
// A group's only member must be able to delete a corrupt entry whose term is lost, so it
// substitutes the term of the current start, which is a lower bound. No replica compares that term:
// a future member receives a snapshot, and matches its log at or after the checkpoint.
func (r *Replica) termOfNewStart(index uint64) (uint64, error) {
	if index == r.applied.Index {
		return r.applied.Term, nil
	}

	members := len(r.conf.GetVoters()) + len(r.conf.GetVotersOutgoing()) + len(r.conf.GetLearners())
	if members > 1 || index >= r.log.firstRunIndex {
		return r.log.Term(index)
	}

	entries, err := r.log.store.Entries(r.id, index, index+1, 0)
	switch {
	case errors.Is(err, storage.ErrCorrupt):
		return r.state.Start.Term, nil
	case err != nil:
		return 0, err
	}
	return entries[0].GetTerm(), nil
}

// submitCheckpoint submits a checkpoint without waiting for the next append. This is required after
// a membership change, because a replica accepts only snapshots that list it as a member, and after
// a trim, to release disk space promptly.
func (r *Replica) submitCheckpoint(fx *Effects) error {
	w := pendingWrite{start: r.state.Start}
	if err := r.attachCheckpoint(&w); err != nil {
		return err
	}
	r.submitWrite(w, fx)
	return nil
}

// Checkpoints that only advance the log start are at least reclaimIntervalTicks apart, plus one
// tick per checkpointBytesPerTick of state. Otherwise every small trim would write and sync the
// full state on every node.
const (
	reclaimIntervalTicks   = 10
	checkpointBytesPerTick = 64 << 10
)

// updateReclaimPending records whether the log start can advance.
func (r *Replica) updateReclaimPending() {
	if !r.reclaimPending && !r.compact {
		r.reclaimPending = r.clampToPins(r.reclaimableIndex()) > r.state.Start.Index
	}
}

// reclaimDue reports whether a checkpoint that advances the log start is due.
func (r *Replica) reclaimDue() bool { return r.reclaimPending && r.tracker.now >= r.nextReclaimTick }

// reclaimableIndex returns the highest index that this node no longer needs, or 0.
func (r *Replica) reclaimableIndex() uint64 {
	if r.compact {
		if r.applied.Index < r.state.Start.Index+2*r.limits.KeepEntries {
			return r.discardIndex
		}
		return max(r.applied.Index-r.limits.KeepEntries, r.discardIndex)
	}

	if m, ok := r.machine.(Reclaimer); ok {
		return min(m.Reclaimable(), r.applied.Index, r.lastWritten())
	}
	return 0
}

// Checkpoint returns a checkpoint write if any entry was applied since the last checkpoint.
func (r *Replica) Checkpoint() (Effects, error) {
	var fx Effects
	if r.entriesSinceCheckpoint == 0 {
		return fx, nil
	}

	w := pendingWrite{start: r.state.Start}
	if err := r.attachCheckpoint(&w); err != nil {
		return fx, err
	}

	r.submitWrite(w, &fx)
	return fx, nil
}
