package raft

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// The commit index alone is not synced, so after a crash a replica may not know that a membership
// change is committed, although the removed members do. It requests their votes, which they reject
// because their logs are longer, and as non-members they never campaign. To break this livelock,
// every vote response carries a commit hint: the responder's applied position. A candidate may
// commit up to the hint if its log has an entry with the same index and term. It does so only after
// the election fails, because learning a commit index ends its candidacy.

// commitHint is the highest committed position received in a vote response.
type commitHint struct {
	storage.Position
	from      storage.ReplicaID
	ticksLeft int // ticks until the hint is applied; 0 if no hint is pending
}

// attachCommitHint adds this replica's applied position to a vote response.
func (r *Replica) attachCommitHint(m *raftpb.Message) {
	if isVoteResponse(m.GetType()) && r.applied.Index > 0 {
		m.Commit = new(r.applied.Index)
		m.LogTerm = new(r.applied.Term)
	}
}

func isVoteResponse(t raftpb.MessageType) bool {
	return t == raftpb.MsgVoteResp || t == raftpb.MsgPreVoteResp
}

// recordCommitHint stores the hint in a vote response if it is newer than the current hint.
func (r *Replica) recordCommitHint(m *raftpb.Message) {
	at := storage.Position{Index: m.GetCommit(), Term: m.GetLogTerm()}
	// A hint beyond the end of the local log is unusable.
	if !isVoteResponse(m.GetType()) || at.Index <= max(r.commit(), r.hint.Index) || at.Index > r.last {
		return
	}

	wait := r.hint.ticksLeft
	if wait == 0 {
		wait = r.limits.ElectionTicks
	}
	r.hint = commitHint{Position: at, from: storage.ReplicaID(m.GetFrom()), ticksLeft: wait}
}

// tickCommitHint applies the hint after an election timeout without a leader.
func (r *Replica) tickCommitHint() {
	if r.hint.ticksLeft == 0 {
		return
	}
	if r.node.BasicStatus().Lead != raft.None || r.hint.Index <= r.commit() {
		r.hint = commitHint{}
		return
	}

	r.hint.ticksLeft--
	if r.hint.ticksLeft == 0 {
		r.applyCommitHint(r.hint)
		r.hint = commitHint{}
	}
}

// applyCommitHint advances the commit index to h if the local log matches. etcd/raft accepts a
// commit index only from a leader, so this steps a synthetic empty append following h. etcd/raft
// then compares h with its current log, which may differ from the durable log.
func (r *Replica) applyCommitHint(h commitHint) {
	r.hintedTerm = r.term()
	_ = r.step(&raftpb.Message{
		Type:    raftpb.MsgApp.Enum(),
		From:    new(uint64(h.from)),
		To:      new(uint64(r.id)),
		Term:    new(r.term()),
		Index:   new(h.Index),
		LogTerm: new(h.Term),
		Commit:  new(h.Index),
	})

	// The append made the hint's sender appear to be the leader.
	r.ForgetLeader()
}
