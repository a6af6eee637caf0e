package raft

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// refute compares what a leader sends with what this replica knows to be committed. They differ
// only if the disks of a majority went back in time, as when backups that were saved one after the
// other are restored together. Raft does not compare: it would answer that all up to its commit is
// here, and the leader would count this replica for entries of its own that it does not have.
//
// Only the log handed out is asked, and only as far as it is committed there: that does not change
// any more, whatever is stepped. A leader of the term in which a hint was followed is not asked:
// the hint may be of a later term, whose leader has replaced what this one still sends.
func (r *Replica) refute(m *raftpb.Message) error {
	if m.GetIndex() >= r.state.Commit || m.GetTerm() < r.term() || m.GetTerm() == r.hinted {
		return nil
	}
	if err := r.compare(m, storage.Position{Index: m.GetIndex(), Term: m.GetLogTerm()}); err != nil {
		return err
	}
	for _, e := range m.Entries {
		if e.GetIndex() > r.state.Commit {
			break
		}
		if err := r.compare(m, storage.Position{Index: e.GetIndex(), Term: e.GetTerm()}); err != nil {
			return err
		}
	}
	return nil
}

// refuteSnapshot is refute for a snapshot at or below the commit, which raft ignores with the same
// answer.
func (r *Replica) refuteSnapshot(m *raftpb.Message) error {
	at := snapshotPosition(m)
	if at.Index > r.state.Commit || m.GetTerm() < r.term() || m.GetTerm() == r.hinted {
		return nil
	}
	return r.compare(m, at)
}

// compare holds a committed position of a leader against the log handed out.
func (r *Replica) compare(m *raftpb.Message, p storage.Position) error {
	term, ok := r.termOf(p.Index)
	if !ok || term == p.Term {
		return nil
	}
	return fmt.Errorf("raft: %w: replica %d leads with an entry of term %d at %d, where this one has a committed one of term %d: disks went back in time",
		storage.ErrCorrupt, m.GetFrom(), p.Term, p.Index, term)
}
