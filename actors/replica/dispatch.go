package replica

import (
	"slices"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// SetDraining reports whether the node is draining. Replicas on a draining node do not start fast
// elections.
type SetDraining struct{ On bool }

// RetainLog suspends or resumes the reclamation of trimmed and compacted entries. While it is on,
// every later View remains readable. The sender must turn it off, or the disk fills.
type RetainLog struct{ On bool }

// isrTicks is the ISR update interval. It permits one update per mailbox batch, because each update
// compares followers with the commit index of the previous update.
const isrTicks = raft.HeartbeatTicks

// dispatchBatch processes the messages and then the coalesced ticks, so that no timeout expires while
// the awaited message is in the mailbox. On an overloaded node the leader's heartbeat may also be in
// the next frame, so counting every queued tick would trigger needless elections. On error, it
// quarantines the replica and returns the unprocessed messages.
func (a *Actor) dispatchBatch(messages []any) (unprocessed []any) {
	ticks := coalesceTicks(messages)
	if ticks > 0 {
		if err := a.prepareTicks(ticks); err != nil {
			a.quarantine(err)
			return messages
		}
	}

	for i, m := range messages {
		if _, isTick := m.(*Tick); isTick {
			continue
		}
		if err := a.handleMessage(m); err != nil {
			a.quarantine(err)

			// Quarantine has already failed the requests among the earlier messages. Returning them
			// too would complete them twice.
			return messages[i+1:]
		}
	}

	if ticks > 0 {
		a.tickRaft(ticks)
		a.maybeCampaign()
	}
	return nil
}

// coalesceTicks returns the sum of the ticks in messages, capped at the heartbeat interval or the
// largest single Tick, whichever is greater.
func coalesceTicks(messages []any) int {
	var largest, total int
	for _, m := range messages {
		if t, ok := m.(*Tick); ok {
			largest = max(largest, t.Ticks)
			total += t.Ticks
		}
	}
	return max(largest, min(total, raft.HeartbeatTicks))
}

// prepareTicks runs the periodic work that must precede the batch's messages, because it relies on the
// status of the last Ready.
func (a *Actor) prepareTicks(n int) error {
	if err := a.replayIdleHeartbeats(); err != nil {
		return err
	}

	a.sawHeartbeat = a.status.Role == raft.Leader
	a.ref.followerReads.tick(a.ticks + 1)

	for range n {
		a.ticks++
		a.reconcileMembership()
	}
	return nil
}

// tickRaft advances the Raft timers by the n ticks of prepareTicks, and updates the ISR if that is due.
func (a *Actor) tickRaft(n int) {
	for range n {
		a.replica.Tick()
	}

	isISRUpdateDue := a.ticks%isrTicks < uint64(n) // the n ticks crossed a multiple of isrTicks
	if a.status.Role == raft.Leader && isISRUpdateDue {
		a.replica.ClassifyMembers()
	}
}

// nodeOf returns the node that hosts replica r, or noNode if unknown.
func (a *Actor) nodeOf(r storage.ReplicaID) metadata.NodeID {
	if node := a.members.NodeOf(r); node != noNode {
		return node
	}
	if node, ok := a.unknownReplicas[r]; ok {
		return node
	}
	return noNode
}

// recordUnknownSender records the node of a sender that is missing from the local metadata. The
// sender may be the metadata leader, which cannot deliver newer metadata unless it receives
// responses.
func (a *Actor) recordUnknownSender(m *Step) {
	from := storage.ReplicaID(m.Message.GetFrom())
	if a.members.NodeOf(from) != noNode {
		return
	}

	if a.unknownReplicas == nil {
		a.unknownReplicas = make(map[storage.ReplicaID]metadata.NodeID)
	}
	a.unknownReplicas[from] = m.From
}

// transferLeadership starts a leadership transfer. If to is 0, it selects the caught-up voter with
// the longest log.
func (a *Actor) transferLeadership(to storage.ReplicaID) {
	if a.status.Role != raft.Leader {
		return
	}

	if to == 0 {
		to = a.bestTransferTarget()
	}
	if to != 0 && to != a.ref.Replica {
		a.replica.TransferLeadership(to)
	}
}

func (a *Actor) bestTransferTarget() storage.ReplicaID {
	var best raft.Progress
	for _, p := range a.replica.Progress() {
		isCandidate := p.Replica != a.ref.Replica && !p.Learner && slices.Contains(a.replica.CaughtUp(), p.Replica)
		if isCandidate && p.Match >= best.Match {
			best = p
		}
	}
	return best.Replica
}

// startCheckpoint writes a checkpoint. c completes when all writes are durable.
func (a *Actor) startCheckpoint(c *Checkpoint) error {
	a.pendingCheckpoints = append(a.pendingCheckpoints, c)
	fx, err := a.replica.Checkpoint()
	a.executeEffects(fx)
	return err
}

func (a *Actor) maybeCompleteCheckpoints() {
	if len(a.pendingCheckpoints) == 0 || !a.replica.Durable() {
		return
	}
	a.releaseCheckpointWaiters()
}

// releaseCheckpointWaiters completes all pending Checkpoint requests.
func (a *Actor) releaseCheckpointWaiters() {
	for _, c := range a.pendingCheckpoints {
		c.Done()
	}
	a.pendingCheckpoints = nil
}
