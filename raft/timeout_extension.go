package raft

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// A silent replica on a healthy node is usually waiting for the CPU, and an election would add load.
// A follower's election timeout and a leader's quorum check are therefore extended while the silent
// member's node is healthy. Safety does not depend on either timeout (ADR 5).

// maxSilenceTimeouts limits the extension, in election timeouts, because a replica can fail alone.
const maxSilenceTimeouts = 6

// PeerHealth is the health of the node that hosts another member.
type PeerHealth uint8

// The values of PeerHealth.
const (
	PeerSuspect PeerHealth = iota // unknown or partially failed; the regular timeouts apply
	PeerHealthy                   // the timeouts are extended
	PeerDown                      // the member is inactive without a timeout
)

func (r *Replica) healthOf(id storage.ReplicaID) PeerHealth {
	if r.peerHealth == nil {
		return PeerSuspect
	}
	return r.peerHealth(id)
}

// isTimeoutExtended reports whether a member has exceeded the regular timeout, but not the extended
// timeout of a healthy node.
func (r *Replica) isTimeoutExtended(id storage.ReplicaID) bool {
	silence := r.tracker.silence(id)
	timeout := uint64(r.limits.ElectionTicks)
	return silence >= timeout && silence < maxSilenceTimeouts*timeout && r.healthOf(id) == PeerHealthy
}

// isWaitingForLeader reports whether a follower's election timer must pause. It pauses one tick before
// the minimum timeout, so that the follower also continues to ignore pre-votes.
func (r *Replica) isWaitingForLeader() bool {
	return r.role == Follower && r.leader != 0 && r.isTimeoutExtended(r.leader) && r.abandonedTerm != r.term()
}

// extendQuorumCheck makes a leader's next quorum check count the silent voters on healthy nodes. The
// synthetic responses neither advance a match index, confirm a read nor count toward the ISR.
func (r *Replica) extendQuorumCheck() {
	if r.role != Leader || r.isResigning() {
		return
	}

	for _, voters := range [][]uint64{r.conf.GetVoters(), r.conf.GetVotersOutgoing()} {
		for _, voter := range voters {
			id := storage.ReplicaID(voter)
			// One response per check suffices, and each can cause a retransmission.
			isDue := r.tracker.silence(id)%uint64(r.limits.ElectionTicks) == 0
			if id != r.id && isDue && r.isTimeoutExtended(id) {
				_ = r.step(r.newHeartbeatResponse(id, r.id)) // Ready reports a read error
			}
		}
	}
}

// StepDownNotice returns the message with which the leader of a term ends a follower's timeout
// extension. The owner should send it when a leader resigns, fails or stops. It may be lost.
func StepDownNotice(from, to storage.ReplicaID, term uint64) *raftpb.Message {
	return &raftpb.Message{
		Type: raftpb.MsgForgetLeader.Enum(),
		From: new(uint64(from)),
		To:   new(uint64(to)),
		Term: &term,
	}
}

// observeStepDown ends the extension if m is a StepDownNotice or a pre-vote from the current leader.
func (r *Replica) observeStepDown(m *raftpb.Message) {
	term := m.GetTerm()
	switch m.GetType() {
	case raftpb.MsgForgetLeader:
		// A notice carries the term that ended.
	case raftpb.MsgPreVote:
		term-- // a pre-vote carries the sender's next term
	default:
		return
	}

	if s := r.node.BasicStatus(); s.Lead == m.GetFrom() && term >= s.GetTerm() {
		r.abandonedTerm = s.GetTerm()
	}
}
