package raft

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/storage"
)

const (
	maxLagEntries      = 256 // maximum lag of a member that counts as caught up
	minPromotionChecks = 3   // consecutive caught-up checks before a learner is promoted
)

// reconfiguration is the leader's state for an ongoing membership change.
type reconfiguration struct {
	healthyChecks map[storage.ReplicaID]int           // consecutive caught-up checks per member
	rounds        map[storage.ReplicaID]catchUpRounds // of the active members
	// proposedIndex is the log index of the last proposed change, or 0 once its outcome has been
	// checked.
	proposedIndex uint64
	before        *raftpb.ConfState // the members when it was proposed
}

// ReconfigStatus is the result of one Reconfigure call.
type ReconfigStatus struct {
	Done       bool              // the target membership is reached
	Proposed   bool              // this call proposed a change
	Rejected   bool              // etcd/raft dropped the previous change; it is retried
	Transfer   storage.ReplicaID // successor of this departing leader
	WaitReason string            // awaited condition, if no step was possible
}

// Reconfigure takes the next step towards target if this replica is the leader and no change is in
// flight. Call it periodically. It detects a dropped change by the unchanged membership and
// retries. Ready must have been called since the last Step.
//
// A leader never completes its own removal but may inherit such a proposal. It then remains leader
// as a non-member until another voter has its entire log and takes over. If it stepped down
// immediately, the remaining members might not know that the change is committed, and would need a
// vote that it denies because its log is longer.
func (r *Replica) Reconfigure(target TargetMembers) ReconfigStatus {
	var out ReconfigStatus

	// Until it has applied an entry of its term, a leader can have an unapplied membership change
	// from its predecessor, so r.conf is no basis for a plan.
	if r.role != Leader || r.applied.Term != r.node.BasicStatus().GetTerm() {
		return out
	}

	health := r.checkMemberHealth()
	if at := r.reconfig.proposedIndex; at != 0 {
		if r.applied.Index < at {
			return ReconfigStatus{WaitReason: "a membership change is committed"}
		}
		out.Rejected = proto.Equal(r.reconfig.before, r.conf)
		r.reconfig.proposedIndex = 0
		r.reconfig.before = nil
	}

	next := nextReconfigStep(r.conf, target, r.id, health)
	if r.isAutoLeaveDropped() {
		next = reconfigStep{change: &raftpb.ConfChangeV2{}}
	}

	switch {
	case next.change != nil:
		out.Proposed = r.ProposeMembers(next.change)
		if out.Proposed {
			r.reconfig.proposedIndex = r.last + 1
			r.reconfig.before = r.conf
		}
	case next.transfer != 0:
		out.Transfer = next.transfer
		r.TransferLeadership(next.transfer)
	default:
		out.WaitReason = next.waitReason
		out.Done = next.waitReason == ""
	}
	return out
}

// isAutoLeaveDropped reports whether the group is in a joint configuration with no pending entry to
// leave it. etcd/raft drops its automatic proposal during a leadership transfer and retries only
// when another entry is applied, which may never happen.
func (r *Replica) isAutoLeaveDropped() bool {
	return r.conf.GetAutoLeave() && r.applied.Index == r.last &&
		r.node.BasicStatus().LeadTransferee == raft.None
}

// Membership is a Raft group's configuration as applied by one replica.
type Membership struct {
	Conf    *raftpb.ConfState // must not be modified
	Applied uint64            // last applied index
	// Durable reports whether Conf is covered by a durable checkpoint. Removed members may be
	// deleted only after this is true on a quorum of the remaining members. The commit index alone
	// is not synced, so a restarted replica could otherwise wait for votes from deleted replicas.
	Durable bool
}

// Membership returns the applied membership and whether it is durable.
func (r *Replica) Membership() Membership {
	return Membership{
		Conf:    r.conf,
		Applied: r.applied.Index,
		Durable: r.log.snap.Index >= r.log.confChangeIndex,
	}
}

// checkMemberHealth evaluates each member and updates its count of consecutive caught-up checks.
func (r *Replica) checkMemberHealth() map[storage.ReplicaID]MemberHealth {
	health := make(map[storage.ReplicaID]MemberHealth)
	healthyChecks := make(map[storage.ReplicaID]int)
	rounds := make(map[storage.ReplicaID]catchUpRounds)
	commit, now := r.commit(), r.tracker.now

	// Omitting a member from a map resets its state.
	r.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		m := storage.ReplicaID(id)
		if m != r.id && !r.isRecentlyActive(m) {
			return
		}

		catchUp, ok := r.reconfig.rounds[m]
		if !ok {
			catchUp = newCatchUpRounds(commit, now)
		}
		isReady := catchUp.observe(p.Match, commit, now, uint64(r.limits.ElectionTicks))
		rounds[m] = catchUp

		isLagging := p.Match+maxLagEntries < r.last || p.State != tracker.StateReplicate
		if m != r.id && isLagging {
			return
		}

		healthyChecks[m] = r.reconfig.healthyChecks[m] + 1
		health[m] = MemberHealth{Reachable: true, Promotable: isReady && healthyChecks[m] >= minPromotionChecks}
	})

	r.reconfig.healthyChecks = healthyChecks
	r.reconfig.rounds = rounds
	return health
}

// Matches reports whether conf is non-joint and has exactly the target voters and learners.
func (m TargetMembers) Matches(conf *raftpb.ConfState) bool {
	return len(conf.GetVotersOutgoing()) == 0 && sameReplicas(m.Voters, conf.GetVoters()) &&
		sameReplicas(m.Learners, conf.GetLearners())
}

// sameReplicas reports whether two duplicate-free lists contain the same IDs.
func sameReplicas(want []storage.ReplicaID, have []uint64) bool {
	if len(want) != len(have) {
		return false
	}
	for _, r := range have {
		if !slices.Contains(want, storage.ReplicaID(r)) {
			return false
		}
	}
	return true
}
