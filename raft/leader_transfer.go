package raft

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage"
)

// A leader rejects proposals from the start of a leadership transfer until the transferee
// campaigns. etcd/raft lets this outage last a full election timeout if the transferee cannot
// campaign: it may be lagging, have an unapplied membership change, not yet know that it is a
// voter, or have missed MsgTimeoutNow. Therefore:
//   - The leader starts a transfer only to a caught-up voter and with no membership change in
//     progress (canTransferTo).
//   - It resends MsgTimeoutNow on every tick and aborts after a few ticks (tickTransfer).
//   - The transferee retains MsgTimeoutNow until it can campaign, unless the leader has appended
//     more entries (maybeStepTimeoutNow).

// leaderTransfer is the state of an outgoing leadership transfer.
type leaderTransfer struct {
	to             storage.ReplicaID // transferee; 0 if no transfer is pending
	ticksLeft      int               // until the transfer is aborted
	started        bool              // etcd/raft is transferring and rejects proposals
	startedAt      uint64            // in ticks
	timeoutNowSent bool              // the transferee has caught up
	// justRequested is set if the transfer was requested since the last Ready. Ticks in the same
	// mailbox batch predate the request and are ignored. Aborting because of them would accept
	// proposals that the campaigning transferee lacks, leaving the group leaderless for an election
	// timeout.
	justRequested bool
}

// timeoutNowTicks is the base number of ticks for which a leader retries MsgTimeoutNow. The
// estimated latency of two writes is added, because the transferee must persist the log tail and
// then its vote. Aborting earlier would accept proposals that cause the transferee to lose the
// election.
const timeoutNowTicks = 4

// TransferLeadership transfers leadership to a voter as soon as that voter has caught up. The request
// expires after an election timeout; the caller may then retry.
func (r *Replica) TransferLeadership(to storage.ReplicaID) {
	if r.role != Leader || to == r.id || r.transfer.started {
		return
	}
	r.transfer = leaderTransfer{to: to, ticksLeft: r.limits.ElectionTicks}
	r.maybeStartTransfer()
}

// maybeStartTransfer starts the pending transfer if the transferee is eligible.
func (r *Replica) maybeStartTransfer() {
	transfer := &r.transfer
	if transfer.to == 0 || transfer.started || !r.canTransferTo(transfer.to) {
		return
	}

	transfer.started = true
	transfer.justRequested = true
	transfer.startedAt = r.tracker.now
	transfer.ticksLeft = timeoutNowTicks + 2*r.lastWriteTicks
	r.node.TransferLeader(uint64(transfer.to))
}

// canTransferTo reports whether to is a caught-up voter and this leader has no membership change in
// progress, other than a joint configuration that its successor can end.
func (r *Replica) canTransferTo(to storage.ReplicaID) bool {
	switch {
	case r.role != Leader, r.applied.Term != r.term(), r.applied.Index < r.reconfig.proposedIndex:
		return false
	case r.conf.GetAutoLeave(), !slices.Contains(r.conf.GetVoters(), uint64(to)):
		return false
	}

	eligible := false
	r.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == uint64(to) {
			eligible = p.State == tracker.StateReplicate && r.hasRecentCommits(to, p.Match)
		}
	})
	return eligible
}

// IsTransferring reports whether a leadership transfer is pending or in progress.
func (r *Replica) IsTransferring() bool { return r.transfer.to != 0 }

// transferIfRemoved transfers leadership to the most up-to-date reachable voter if this leader is
// no longer a voter and therefore cannot propose.
func (r *Replica) transferIfRemoved() {
	if r.role != Leader || len(r.conf.GetVotersOutgoing()) > 0 || r.isVoter() {
		return
	}

	var best Progress
	for _, p := range r.Progress() {
		isEligible := p.Replica != r.id && !p.Learner && p.Reachable
		if isEligible && p.Match >= best.Match {
			best = p
		}
	}

	if best.Replica != 0 {
		r.TransferLeadership(best.Replica)
	}
}

// tickTransfer starts, retries or aborts the pending leadership transfer.
func (r *Replica) tickTransfer() {
	transfer := &r.transfer
	if transfer.to == 0 || transfer.justRequested {
		return
	}

	transfer.ticksLeft--
	aborted := transfer.started && r.node.BasicStatus().LeadTransferee == raft.None // by etcd/raft
	switch {
	case aborted, transfer.ticksLeft <= 0:
		r.abortTransfer()
	case transfer.started:
		to := transfer.to
		transfer.justRequested = true
		// etcd/raft ignores a repeated request for the same transferee. Cancel the transfer first, so that it
		// sends MsgTimeoutNow again.
		r.node.TransferLeader(uint64(r.id))
		r.node.TransferLeader(uint64(to))
	default:
		r.maybeStartTransfer()
	}
}

// abortTransfer cancels the transfer by transferring to self. It skips that call if etcd/raft has
// already ended the transfer, because the request would be forwarded to a new leader and take
// leadership back.
func (r *Replica) abortTransfer() {
	if r.node.BasicStatus().LeadTransferee != raft.None {
		r.node.TransferLeader(uint64(r.id))
	}
	r.transfer = leaderTransfer{}
}

// pendingTimeoutNow is a received MsgTimeoutNow that has not yet been stepped.
type pendingTimeoutNow struct {
	*raftpb.Message
	ticksLeft int // until the message expires
	// fresh is set until Ready first examines the message. Ticks in the same mailbox batch may
	// predate it and are ignored.
	fresh bool
}

// addLastIndexToTimeoutNow adds the leader's last index to m, so that a transferee with a longer log can
// detect a stale message. On the first send, it derives the transfer timeout from the transferee's
// catch-up time.
func (r *Replica) addLastIndexToTimeoutNow(m *raftpb.Message) {
	m.Index = new(r.last)

	if transfer := &r.transfer; !transfer.timeoutNowSent {
		catchUpTicks := int(r.tracker.now - transfer.startedAt)
		transfer.timeoutNowSent = true
		transfer.ticksLeft = timeoutNowTicks + 2*max(r.lastWriteTicks, catchUpTicks)
	}
}

// maybeStepTimeoutNow steps the pending MsgTimeoutNow once the replica can campaign. etcd/raft
// would ignore it while a committed membership change is unapplied, a snapshot is not durable, or
// the replica is not a voter.
func (r *Replica) maybeStepTimeoutNow() error {
	m := r.timeoutNow.Message
	switch {
	case m == nil:
		return nil
	case m.GetTerm() != r.term(), m.GetIndex() < r.last: // the message is stale
		r.timeoutNow = pendingTimeoutNow{}
		return nil
	case r.applied.Index < r.commit(), r.Restoring(), !r.isVoter():
		r.timeoutNow.fresh = false
		return nil
	}

	r.timeoutNow = pendingTimeoutNow{}
	return r.step(m)
}

func (r *Replica) tickTimeoutNow() {
	if r.timeoutNow.fresh {
		return
	}
	r.timeoutNow.ticksLeft--
	if r.timeoutNow.ticksLeft <= 0 {
		r.timeoutNow = pendingTimeoutNow{}
	}
}
