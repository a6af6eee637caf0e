package streams

import "github.com/troupe-mq/troupe/protocol/coordination/group/member"

// Identify implements member.Timed.
func (m *groupMember) Identify() (id, clientID, clientHost string) {
	return m.id, m.clientID, m.clientHost
}

// Deadline implements offsets.Membership.
func (g *group) Deadline() int64 { return member.Deadline(g.members) }

// Expire implements offsets.Membership. It removes members whose session or revocation deadline has
// passed.
func (g *group) Expire(now int64) { member.Expire(g.Group, now, g.sortedMembers(), g.removeMembers) }

// ShiftDeadlines implements offsets.Membership.
func (g *group) ShiftDeadlines(deltaMS int64) {
	member.ShiftDeadlines(deltaMS, &g.initialDelayEnd, &g.descriptionRequest.nextAt, &g.offsetReportDeadline)
	for _, m := range g.members {
		m.ShiftDeadlines(deltaMS)
	}
}

// OnLoaded implements offsets.Membership. It restarts session and revocation timers.
func (g *group) OnLoaded(now int64) {
	g.descriptionRequest.refresh = len(g.members) == 0
	g.offsetReportDeadline = now + g.service.config.SessionTimeoutMS(g.ID)

	for _, m := range g.members {
		m.SessionMS = g.service.config.SessionTimeoutMS(g.ID)
		m.ExpiresAt = now + m.SessionMS
		m.resetRevokeDeadline(now)
	}
}

// touchMember renews the session regardless of the request's outcome. While the log is read-only,
// it also extends the deadline of an acknowledged revocation, which cannot be persisted.
func (g *group) touchMember(now int64, m *groupMember, reported *tasksByRole, sessionMS int64) {
	m.Touch(now, sessionMS)
	if !g.service.manager.Writable() && reported.isDisjointFrom(m.revoking) {
		m.resetRevokeDeadline(now)
	}
}

// resetRevokeDeadline starts the revocation timer if m must revoke tasks, and clears it otherwise.
func (m *groupMember) resetRevokeDeadline(now int64) {
	m.RevokeDeadline = 0
	if m.memberState == member.Unrevoked {
		m.RevokeDeadline = now + int64(m.rebalanceMS)
	}
}
