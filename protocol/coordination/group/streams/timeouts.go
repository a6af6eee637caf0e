package streams

import (
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Deadline implements offsets.Membership.
func (g *group) Deadline() (next int64) {
	for _, m := range g.members {
		next = coordination.EarlierDeadline(next, m.revokeDeadline)
		if m.PendingResponses == 0 {
			next = coordination.EarlierDeadline(next, m.ExpiresAt)
		}
	}
	return next
}

// Expire implements offsets.Membership. It removes members whose session or revocation deadline has
// passed.
func (g *group) Expire(now int64) {
	var removed []*groupMember
	for _, m := range g.sortedMembers() {
		revocationExpired := m.revokeDeadline != 0 && m.revokeDeadline <= now
		sessionExpired := m.PendingResponses == 0 && m.ExpiresAt <= now
		if revocationExpired || sessionExpired {
			removed = append(removed, m)
			g.RecordExpiry(m.DescribeExpiry(now, m.id, m.clientID, m.clientHost))
		}
	}

	if len(removed) == 0 {
		return
	}

	if err := g.removeMembers(now, removed...); err == nil {
		return
	}

	// The removal could not be written. Postpone the expired deadlines to retry it later.
	for _, m := range removed {
		member.PostponeExpired(now, &m.ExpiresAt, &m.revokeDeadline)
	}
}

// ShiftDeadlines implements offsets.Membership.
func (g *group) ShiftDeadlines(deltaMS int64) {
	if g.initialDelayEnd != 0 {
		g.initialDelayEnd += deltaMS
	}
	if g.descriptionRequest.nextAt != 0 {
		g.descriptionRequest.nextAt += deltaMS
	}
	if g.offsetReportDeadline != 0 {
		g.offsetReportDeadline += deltaMS
	}

	for _, m := range g.members {
		m.ExpiresAt += deltaMS
		if m.revokeDeadline != 0 {
			m.revokeDeadline += deltaMS
		}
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
	m.revokeDeadline = 0
	if m.memberState == member.Unrevoked {
		m.revokeDeadline = now + int64(m.rebalanceMS)
	}
}
