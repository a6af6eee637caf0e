package raft

import "go.etcd.io/raft/v3/raftpb"

// resignationTimeouts is the duration of a resignation, in election timeouts. It covers the
// followers' randomized timeout and one split vote.
const resignationTimeouts = 5

// resignation is the state of the last Resign call.
type resignation struct {
	term  uint64
	until uint64 // in ticks
}

// Resign ends this replica's leadership without writing or replicating anything, for a leader that
// cannot complete a transfer. It withholds heartbeats and appends, so that the followers elect a
// successor, and pre-votes, so that its longer log does not win that election. This is equivalent
// to message loss and therefore safe. If no successor emerges, the replica later campaigns again.
func (r *Replica) Resign() {
	if r.role == Leader {
		duration := uint64(resignationTimeouts * r.limits.ElectionTicks)
		r.resigned = resignation{term: r.term(), until: r.tracker.now + duration}
	}
}

func (r *Replica) isResigning() bool { return r.tracker.now < r.resigned.until }

// isWithheld reports whether an outgoing message must be dropped because of a resignation.
func (r *Replica) isWithheld(m *raftpb.Message) bool {
	if !r.isResigning() {
		return false
	}

	switch m.GetType() {
	case raftpb.MsgPreVote:
		return true
	case raftpb.MsgHeartbeat, raftpb.MsgApp:
		return m.GetTerm() == r.resigned.term
	}
	return false
}
