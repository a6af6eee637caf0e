package storage

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// TailEntries is the number of entries at the end of each log that a Store verifies on open.
const TailEntries = 4

// ErrRemoved is returned for a write to a replica that was removed: its id is never used again.
var ErrRemoved = errors.New("storage: the replica was removed")

// ErrQuarantined is the reason reported for a replica that was quarantined by an Append.
var ErrQuarantined = fmt.Errorf("%w: replica has lost acknowledged data", ErrCorrupt)

// ErrInvalidAppend is returned for an append that is inconsistent with the stored state. No part of
// the Write is applied. The caller's view of the log is wrong, so it must stop the replica. Other
// replicas remain valid.
var ErrInvalidAppend = errors.New("storage: invalid append")

// ReplicaStatus is the stored replica state against which appends are validated. The zero value
// represents an unknown replica.
type ReplicaStatus struct {
	State      State
	Checkpoint Position // zero if the replica has no checkpoint
	Known      bool     // State is valid
	Removed    bool     // a tombstone exists
	Suspect    bool     // failed verification on open, or was quarantined
}

// AfterAppend validates a and returns the resulting status. Errors wrap ErrInvalidAppend,
// ErrRemoved or ErrCorrupt. All stores use it to enforce the Append contract.
func (r ReplicaStatus) AfterAppend(a *Append) (ReplicaStatus, error) {
	switch {
	case a.State.RaftGroup == 0 || a.State.Replica == 0:
		return r, invalidAppendf("Raft group ID and replica ID must be nonzero")
	case r.Removed && a.Remove:
		return r, nil // removal is idempotent
	case r.Removed:
		return r, ErrRemoved
	case a.Remove:
		return ReplicaStatus{State: State{RaftGroup: a.State.RaftGroup, Replica: a.State.Replica}, Removed: true}, nil
	case a.Quarantine && !r.Known && !r.Suspect:
		return r, invalidAppendf("cannot quarantine an unknown replica")
	case a.Quarantine:
		r.Suspect = true
		return r, nil
	case r.Suspect:
		return r, fmt.Errorf("%w: replica is quarantined and can only be removed", ErrCorrupt)
	}

	if err := errors.Join(validateAppend(a), r.checkContiguous(a), r.checkNextGeneration(a),
		r.checkCheckpointInLog(a)); err != nil {
		return r, err
	}

	after := ReplicaStatus{State: a.State, Checkpoint: r.Checkpoint, Known: true}
	if a.Checkpoint != nil {
		after.Checkpoint = a.Checkpoint.Position
	}
	return after, nil
}

func invalidAppendf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalidAppend, fmt.Sprintf(format, args...))
}

// validateAppend checks that a is internally consistent: its entries are consecutive, follow Start
// and end at Last.
func validateAppend(a *Append) error {
	s := a.State
	sameIndex := s.Last.Index == s.Start.Index
	if s.Last.Index < s.Start.Index || (sameIndex && s.Last != s.Start) {
		return invalidAppendf("log that starts after %v cannot end at %v", s.Start, s.Last)
	}

	log := LogRange{Start: s.Start, Last: s.Last}
	return errors.Join(validateEntries(a.Entries, log), validateEntries(a.NextEntries, s.Next))
}

// validateEntries checks that entries are consecutive, within the size limit, and form a suffix of
// bounds.
func validateEntries(entries []*raftpb.Entry, bounds LogRange) error {
	if len(entries) == 0 {
		return nil
	}

	first := entries[0].GetIndex()
	if first <= bounds.Start.Index {
		return invalidAppendf("entry %d is not after log start %d", first, bounds.Start.Index)
	}

	for i, e := range entries {
		if e.GetIndex() != first+uint64(i) {
			return invalidAppendf("got entry %d, expected entry %d", e.GetIndex(), first+uint64(i))
		}
		if len(e.Data) > MaxEntryBytes {
			return invalidAppendf("entry %d has %d bytes, exceeding the maximum of %d",
				e.GetIndex(), len(e.Data), MaxEntryBytes)
		}
	}

	if end := entryPosition(entries[len(entries)-1]); end != bounds.Last {
		return invalidAppendf("entries end at %v, but the state specifies %v", end, bounds.Last)
	}
	return nil
}

func entryPosition(e *raftpb.Entry) Position { return Position{Index: e.GetIndex(), Term: e.GetTerm()} }

// checkContiguous checks that a continues the stored log without a gap.
func (r ReplicaStatus) checkContiguous(a *Append) error {
	s, before := a.State, r.State
	log, exists := r.logRange(s.Generation)
	switch {
	case r.Known && s.RaftGroup != before.RaftGroup:
		return invalidAppendf("replica belongs to Raft group %d", before.RaftGroup)
	case r.Known && s.Generation < before.Generation:
		return invalidAppendf("generation %d is older than stored generation %d", s.Generation, before.Generation)
	case exists && s.Generation == before.Generation && s.Start.Index < log.Start.Index:
		return invalidAppendf("log start regresses from %d to %d", log.Start.Index, s.Start.Index)
	case s.Last == s.Start:
		return nil // An empty log has no gap.
	}

	first := s.Last.Index + 1
	if len(a.Entries) > 0 {
		first = a.Entries[0].GetIndex()
	}
	switch {
	case first == s.Start.Index+1:
		return nil // The append contains the entire log.
	case !exists:
		return invalidAppendf("log that starts after %d is missing entries up to %d", s.Start.Index, first-1)
	case s.Start.Index < log.Start.Index:
		return invalidAppendf("entries %d to %d are missing", s.Start.Index+1, log.Start.Index)
	case first > log.Last.Index+1:
		return invalidAppendf("entries %d to %d are missing", log.Last.Index+1, first-1)
	case s.Last.Index == log.Last.Index && s.Last != log.Last && len(a.Entries) == 0:
		return invalidAppendf("the last entry is %v, not %v", log.Last, s.Last)
	}
	return nil
}

// logRange returns the stored range of a log generation and whether the generation exists.
func (r ReplicaStatus) logRange(generation uint32) (LogRange, bool) {
	switch {
	case r.Known && generation == r.State.Generation:
		return LogRange{Start: r.State.Start, Last: r.State.Last}, true
	case r.Known && generation == r.State.Generation+1 && r.State.Next != LogRange{}:
		return r.State.Next, true
	}
	return LogRange{}, false
}

// checkNextGeneration checks that a is consistent with the stored part of the next generation.
func (r ReplicaStatus) checkNextGeneration(a *Append) error {
	next, before := a.State.Next, r.State.Next
	fresh := !r.Known || a.State.Generation != r.State.Generation
	switch {
	case fresh && (next != LogRange{} || len(a.NextEntries) > 0):
		return invalidAppendf("cannot start a generation and write the next generation in the same append")
	case len(a.NextEntries) == 0 && next != before && next != LogRange{}:
		return invalidAppendf("stored range of the next generation is %v, but the append specifies %v", before, next)
	case len(a.NextEntries) == 0 || a.NextEntries[0].GetIndex() == next.Start.Index+1:
		return nil
	case next.Start != before.Start || a.NextEntries[0].GetIndex() != before.Last.Index+1:
		return invalidAppendf("entry %d of the next generation does not continue %v",
			a.NextEntries[0].GetIndex(), before)
	}
	return nil
}

// checkCheckpointInLog checks that the checkpoint is within the log after a is applied.
func (r ReplicaStatus) checkCheckpointInLog(a *Append) error {
	at := r.Checkpoint
	if a.Checkpoint != nil {
		if a.Checkpoint.Conf == nil {
			return invalidAppendf("checkpoint has no Raft membership configuration")
		}
		at = a.Checkpoint.Position
	} else if at == (Position{}) {
		return nil
	}

	if at.Index < a.State.Start.Index || at.Index > a.State.Last.Index {
		return invalidAppendf("checkpoint index %d is outside the log range (%d, %d]",
			at.Index, a.State.Start.Index, a.State.Last.Index)
	}
	return nil
}
