package raft

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// ErrDiverged accompanies storage.ErrCorrupt if the leader's log lacks a locally committed entry.
var ErrDiverged = errors.New("disks were rolled back")

// checkAppendDivergence returns storage.ErrCorrupt if an append conflicts with a locally committed
// entry. This happens only if a quorum's disks were rolled back, for example by restoring backups
// taken at different times. etcd/raft would acknowledge its commit index without comparing, and the
// leader would count this replica for entries that it lacks.
//
// The check uses only the committed prefix of the submitted log, which is immutable. It skips the
// term in which a commit hint was applied, because the hint may come from a later leader that
// replaced the sender's entries.
func (r *Replica) checkAppendDivergence(m *raftpb.Message) error {
	// etcd/raft itself resolves a conflict after the commit index, and accepts no append from an
	// earlier term. It would reject one that conflicts at the commit index forever.
	if m.GetIndex() > r.state.Commit || m.GetTerm() < r.term() || m.GetTerm() == r.hintedTerm {
		return nil
	}

	previous := storage.Position{Index: m.GetIndex(), Term: m.GetLogTerm()}
	if err := r.checkCommittedTerm(m, previous); err != nil || previous.Index == r.state.Commit {
		return err
	}

	if term := nextTermOf(m); term != 0 {
		return r.checkCommittedTerm(m, storage.Position{Index: previous.Index + 1, Term: term})
	}

	for _, e := range m.Entries {
		if e.GetIndex() > r.state.Commit {
			break
		}
		at := storage.Position{Index: e.GetIndex(), Term: e.GetTerm()}
		if err := r.checkCommittedTerm(m, at); err != nil {
			return err
		}
	}
	return nil
}

// nextTermOf returns the term of the first entry that a leader has omitted from a probe, or 0. A
// probe starts where the logs are expected to part, so checkAppendDivergence cannot do without that
// term. It travels in the reject hint, which etcd/raft does not use in appends.
func nextTermOf(m *raftpb.Message) uint64 { return m.GetRejectHint() }

func setNextTerm(m *raftpb.Message, term uint64) { m.RejectHint = &term }

// checkSnapshotDivergence is like checkAppendDivergence for a snapshot at or below the commit
// index, which etcd/raft also acknowledges without comparing.
func (r *Replica) checkSnapshotDivergence(m *raftpb.Message) error {
	at := snapshotPosition(m)
	if at.Index > r.state.Commit || m.GetTerm() < r.term() || m.GetTerm() == r.hintedTerm {
		return nil
	}
	return r.checkCommittedTerm(m, at)
}

// checkCommittedTerm returns storage.ErrCorrupt if the submitted log has a different term at the
// committed position p.
func (r *Replica) checkCommittedTerm(m *raftpb.Message, p storage.Position) error {
	term, ok := r.termOf(p.Index)
	if !ok || term == p.Term {
		return nil
	}
	return fmt.Errorf("raft: %w: leader %d has term %d at index %d, but the locally committed entry has "+
		"term %d: %w",
		storage.ErrCorrupt, m.GetFrom(), p.Term, p.Index, term, ErrDiverged)
}
