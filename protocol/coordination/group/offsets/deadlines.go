package offsets

import "github.com/troupe-mq/troupe/protocol/coordination"

// NextDeadline implements coordination.StateMachine.
//
// The host calls Expire and NextDeadline after every mailbox batch, so neither may scan all groups
// or members. Only the groups in mgr.active are visited, which excludes those that merely store
// offsets, and each of them caches its earliest deadline.
//
// BeginRequest marks the cache as stale, which is always safe but costs a scan of the members. Most
// heartbeats avoid that scan with OnSessionRenewed. The cached deadline may then be too early, but
// never too late.
func (mgr *Manager) NextDeadline() (next int64) {
	for id, g := range mgr.active {
		if at := g.cachedDeadline(); at != 0 || g.WriteDeferred {
			next = coordination.EarlierDeadline(next, at)
		} else {
			delete(mgr.active, id)
		}
	}
	return next
}

// Expire implements coordination.StateMachine. It handles session and rebalance timeouts and
// retries deferred writes.
func (mgr *Manager) Expire(now int64) {
	due := func(g *Group) bool {
		at := g.cachedDeadline()
		timedOut := at != 0 && at <= now
		canRetryWrite := g.WriteDeferred && mgr.Writable()
		return timedOut || canRetryWrite
	}

	for _, id := range matchingGroupIDs(mgr.active, due) {
		g := mgr.groups[id]
		members := g.membership.Summary().Members
		g.membership.Expire(now)
		if expired := members - g.membership.Summary().Members; expired > 0 {
			g.pendingEvent().ExpiredMembers += expired
		}

		g.InvalidateDeadline()
		mgr.FinishRequest(id)
	}
}

// InvalidateDeadline marks the cached deadline as stale. Call it when a deadline changes other than
// through a request or record for this group.
func (g *Group) InvalidateDeadline() {
	g.deadlineStale = true
	g.markActive()
}

// markActive adds the group to the set scanned in each mailbox batch, until it has no deadline.
func (g *Group) markActive() {
	if g.manager.groups[g.ID] == g {
		g.manager.active[g.ID] = g
	}
}

// cachedDeadline returns the group's next deadline, recomputing it only if stale. This avoids
// scanning the members and pending member IDs of unchanged groups.
func (g *Group) cachedDeadline() int64 {
	if g.deadlineStale {
		g.deadline = g.membership.Deadline()
		g.deadlineStale = false
	}
	return g.deadline
}
