package raft

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage"
)

// IdleHeartbeat is the heartbeat and response exchanged by two members of an idle Raft group. It is
// immutable.
//
// With thousands of partitions, passing every heartbeat through its replica's mailbox would keep an
// idle node busy. The heartbeats of an idle group do not change, so the replica describes them in
// advance, and its node sends and matches them without running the replica.
type IdleHeartbeat struct {
	Peer storage.ReplicaID
	Out  *raftpb.Message // message to send
	In   *raftpb.Message // expected message; nil if the peer is absent
}

// Absent reports whether the peer has been unresponsive for more than an election timeout. It still
// receives heartbeats, and any message from it must be stepped.
func (h *IdleHeartbeat) Absent() bool { return h.In == nil }

// Expects reports whether m is the expected idle message, which would only update the sender's last
// contact time. A heartbeat with a read context never matches.
func (h *IdleHeartbeat) Expects(m *raftpb.Message) bool {
	if h.Absent() {
		return false
	}

	sameRoute := m.GetFrom() == h.In.GetFrom() && m.GetTo() == h.In.GetTo()
	if !sameRoute || m.GetType() != h.In.GetType() || m.GetTerm() != h.In.GetTerm() {
		return false
	}
	return m.GetCommit() <= h.In.GetCommit() && len(m.Context) == 0 && !m.GetReject()
}

// IdleHeartbeats returns the replica's heartbeat exchanges, or nil if it is not idle. A replica is
// idle if its entire log is committed, applied and durable, and no download, leadership transfer or
// membership change is in progress. A leader also requires that a quorum of voters, and every
// member that is not absent, has the entire log and has responded since the second-to-last
// heartbeat.
//
// Idle heartbeats change only last contact times, so the owner needs to step only the latest ones
// before the next tick. Ready must have been called since the last Step.
func (r *Replica) IdleHeartbeats() []IdleHeartbeat {
	if !r.isLocallyIdle() {
		return nil
	}
	if r.role != Leader {
		return []IdleHeartbeat{r.followerIdleHeartbeat()}
	}
	return r.leaderIdleHeartbeats()
}

// leaderIdleHeartbeats implements IdleHeartbeats for a locally idle leader.
func (r *Replica) leaderIdleHeartbeats() []IdleHeartbeat {
	heartbeats := []IdleHeartbeat{} // empty but non-nil for a single-member group
	busy := false
	absentVoters := 0
	r.node.WithProgress(func(id uint64, kind raft.ProgressType, p tracker.Progress) {
		switch m := storage.ReplicaID(id); {
		case m == r.id:
			// The leader sends no heartbeat to itself.
		case r.hasEntireLog(m, &p):
			heartbeats = append(heartbeats, IdleHeartbeat{
				Peer: m,
				Out:  r.newHeartbeat(r.id, m, r.last),
				In:   r.newHeartbeatResponse(m, r.id),
			})
		case r.isRecentlyActive(m):
			busy = true
		default: // Like etcd/raft, cap the commit index at the member's match index.
			heartbeats = append(heartbeats, IdleHeartbeat{Peer: m, Out: r.newHeartbeat(r.id, m, p.Match)})
			if kind == raft.ProgressTypePeer {
				absentVoters++
			}
		}
	})

	// An absent minority is tolerated, or the failure of one node would activate every group with a
	// member on it. A leader without a quorum needs ticks, so that its quorum check makes it step
	// down.
	lacksQuorum := 2*absentVoters >= len(r.conf.GetVoters())
	if busy || lacksQuorum {
		return nil
	}
	return heartbeats
}

// hasEntireLog reports whether a member has the entire log and has responded since the second-to-last
// heartbeat.
func (r *Replica) hasEntireLog(m storage.ReplicaID, p *tracker.Progress) bool {
	if p.State != tracker.StateReplicate || p.Match != r.last || !r.isRecentlyActive(m) {
		return false
	}
	return r.tracker.lastContact[m]+uint64(r.limits.HeartbeatTicks) >= r.tracker.now
}

// isLocallyIdle reports whether this replica has a leader and no operation in progress.
func (r *Replica) isLocallyIdle() bool {
	s := r.node.BasicStatus()
	switch {
	case r.leader == 0, r.isUninitialized(), r.role == Candidate:
		return false
	case r.transfer.to != 0 || r.timeoutNow.Message != nil || r.isResigning():
		return false
	case r.applied.Index != r.last || s.GetCommit() != r.last || s.LeadTransferee != 0:
		return false
	case r.hasPendingWork():
		return false
	case len(r.conf.GetVotersOutgoing()) > 0:
		return false
	case r.role == Leader && !r.isVoter():
		return false
	}

	return r.role != Leader || r.applied.Term == s.GetTerm()
}

// hasPendingWork reports whether any input or write is unfinished. A delayed checkpoint counts
// because it needs ticks, which idle replicas do not receive.
func (r *Replica) hasPendingWork() bool {
	hasWrites := len(r.inflight) > 0 || r.restored > 0
	needsTicks := r.reclaimPending || len(r.pins) > 0 || r.hint.ticksLeft > 0 || r.download.snapshot != nil
	return hasWrites || needsTicks || r.hasDeferredMessages()
}

// followerIdleHeartbeat returns a follower's heartbeat exchange with its leader.
func (r *Replica) followerIdleHeartbeat() IdleHeartbeat {
	return IdleHeartbeat{
		Peer: r.leader,
		Out:  r.newHeartbeatResponse(r.id, r.leader),
		In:   r.newHeartbeat(r.leader, r.id, r.last),
	}
}

func (r *Replica) newHeartbeat(from, to storage.ReplicaID, commit uint64) *raftpb.Message {
	return &raftpb.Message{
		Type:   raftpb.MsgHeartbeat.Enum(),
		From:   new(uint64(from)),
		To:     new(uint64(to)),
		Term:   new(r.term()),
		Commit: &commit,
	}
}

func (r *Replica) newHeartbeatResponse(from, to storage.ReplicaID) *raftpb.Message {
	return &raftpb.Message{
		Type: raftpb.MsgHeartbeatResp.Enum(),
		From: new(uint64(from)),
		To:   new(uint64(to)),
		Term: new(r.term()),
	}
}
