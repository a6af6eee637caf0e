package classic

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// prepareRebalance starts the join phase unless it is already in progress.
func (g *Group) prepareRebalance(now int64) {
	if g.state == preparingRebalance {
		return
	}

	wasEmpty := g.state == empty
	if g.state == completingRebalance {
		g.abortSync(now, kerr.RebalanceInProgress)
	}

	g.transitionTo(preparingRebalance, now)
	g.syncDeadline = 0
	g.inInitialDelay = false
	g.newMemberAdded = false
	g.joinDeadline = now + g.rebalanceTimeout()

	// The initial delay lets the members of a new group gather. Skip it just after a load: they may
	// already have waited at the previous coordinator, and frequent failovers would keep the group
	// from ever starting.
	delay := g.service.config.InitialRebalanceDelayMS
	if wasEmpty && delay > 0 && now >= g.service.manager.LoadedAt()+delay {
		g.inInitialDelay = true
		g.maxInitialDeadline = g.joinDeadline
		g.joinDeadline = min(now+delay, g.maxInitialDeadline)
	}
}

// abortSync clears all assignments and fails pending SyncGroup requests. It renews their senders'
// sessions, which were suspended while waiting.
func (g *Group) abortSync(now int64, err *kerr.Error) {
	for _, m := range g.sortedMembers() {
		m.Assignment = nil
		g.updateMemoryUsage(m)
		if m.pendingSync != nil {
			m.renewSession(now)
			m.pendingSync.rejectSync(err)
			m.pendingSync = nil
		}
	}
}

// maybeCompleteJoin completes the join phase if all members have rejoined.
func (g *Group) maybeCompleteJoin(now int64) {
	// A client with a pending ID is about to join, and would start another rebalance if this one
	// did not wait. An unused ID expires after one session timeout.
	if g.state != preparingRebalance || g.inInitialDelay || len(g.pending) > 0 {
		return
	}

	for _, m := range g.members {
		if m.pendingJoin == nil {
			return
		}
	}
	g.completeJoin(now)
}

// onJoinTimeout completes the join phase, or extends the initial delay if a new member arrived
// during it.
func (g *Group) onJoinTimeout(now int64) {
	if g.inInitialDelay && g.newMemberAdded && now < g.maxInitialDeadline {
		g.newMemberAdded = false
		g.joinDeadline = min(now+g.service.config.InitialRebalanceDelayMS, g.maxInitialDeadline)
		return
	}

	g.inInitialDelay = false
	g.completeJoin(now)
}

// minJoinRetryMS is the minimum extension of a join phase in which no member has rejoined. It is
// needed because clients can set a rebalance timeout of 0.
const minJoinRetryMS = 1000

// completeJoin removes dynamic members that did not rejoin and starts the next generation.
func (g *Group) completeJoin(now int64) {
	for _, m := range g.sortedMembers() {
		if m.pendingJoin == nil && m.Instance == nil {
			g.recordMemberExpiry(now, m)
			g.removeMember(m)
		}
	}

	if len(g.members) > 0 && g.oldestJoinedMember() == nil {
		// Only absent static members remain. Wait until they rejoin or expire.
		g.joinDeadline = now + max(g.rebalanceTimeout(), minJoinRetryMS)
		return
	}

	g.joinDeadline = 0
	g.inInitialDelay = false
	g.generation++
	g.generationFromLog = false
	g.RecordRebalance()
	if len(g.members) == 0 {
		g.becomeEmpty(now)
		return
	}

	// The leader computes the assignment from its JoinGroup response, so an absent static member
	// cannot remain the leader.
	if m := g.members[g.leader]; m == nil || m.pendingJoin == nil {
		g.leader = g.oldestJoinedMember().ID
	}
	g.protocol = g.selectProtocol()
	g.transitionTo(completingRebalance, now)
	g.syncDeadline = now + g.rebalanceTimeout()

	for _, m := range g.sortedMembers() {
		if m.pendingJoin == nil {
			continue
		}
		w := m.pendingJoin
		m.pendingJoin = nil
		g.sendJoinResponse(now, m, w)
	}
}

// oldestJoinedMember returns the first member that has rejoined, in join order, or nil.
func (g *Group) oldestJoinedMember() *groupMember {
	for _, m := range g.sortedMembers() {
		if m.pendingJoin != nil {
			return m
		}
	}
	return nil
}

// becomeEmpty transitions to Empty and persists that state.
func (g *Group) becomeEmpty(now int64) {
	g.transitionTo(empty, now)
	g.protocol = ""
	g.leader = ""
	g.joinDeadline = 0
	g.syncDeadline = 0
	g.writeEmpty()
}

// writeEmpty persists the empty group, deferring the write on failure. Until it succeeds, a new
// coordinator would load the old members and wait for their sessions to expire.
func (g *Group) writeEmpty() {
	g.WriteDeferred = g.Write([]coordination.Record{g.metadataRecord(g.stateTime, nil)}) != nil
}

// removeMemberAndRebalance removes m, fails its pending requests with err and triggers a rebalance.
func (g *Group) removeMemberAndRebalance(now int64, m *groupMember, err *kerr.Error) {
	m.rejectPendingRequests(err)
	g.removeMember(m)

	switch g.state {
	case stable, completingRebalance:
		g.prepareRebalance(now)
		g.maybeCompleteJoin(now)
	case preparingRebalance:
		g.maybeCompleteJoin(now)
	}
}

// canSessionExpire reports whether the session timer applies, which requires that m is not waiting
// for a response.
func (m *groupMember) canSessionExpire() bool {
	return m.pendingJoin == nil && m.pendingSync == nil && m.pendingResponses == 0
}

// onSyncTimeout removes the members that did not send SyncGroup and triggers a rebalance.
func (g *Group) onSyncTimeout(now int64) {
	g.syncDeadline = 0
	for _, m := range g.sortedMembers() {
		if m.pendingSync == nil {
			g.recordMemberExpiry(now, m)
			g.removeMember(m)
		}
	}

	g.prepareRebalance(now)
	g.maybeCompleteJoin(now)
}
