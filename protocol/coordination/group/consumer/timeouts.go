package consumer

import (
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Deadline implements offsets.Membership.
func (g *group) Deadline() (next int64) {
	for _, m := range g.members {
		next = coordination.EarlierDeadline(next, m.nextDeadline())
	}
	return next
}

// nextDeadline returns the time at which m will be removed unless it acts, or 0 if no timer
// applies.
func (m *groupMember) nextDeadline() int64 {
	if m.PendingResponses > 0 {
		return m.revokeDeadline
	}
	return coordination.EarlierDeadline(m.revokeDeadline, coordination.EarlierDeadline(m.ExpiresAt, m.joinDeadline))
}

// isExpired reports whether the session, revocation or rejoin deadline has passed.
func (m *groupMember) isExpired(now int64) bool {
	expired := func(deadline int64) bool { return deadline != 0 && deadline <= now }
	if expired(m.revokeDeadline) {
		return true
	}
	return m.PendingResponses == 0 && (expired(m.ExpiresAt) || expired(m.joinDeadline))
}

// Expire implements offsets.Membership.
func (g *group) Expire(now int64) {
	var removed []*groupMember
	for _, m := range g.sortedMembers() {
		if m.isExpired(now) {
			removed = append(removed, m)
			g.RecordExpiry(m.DescribeExpiry(now, m.id, m.ClientID, m.ClientHost))
		}
	}

	if len(removed) == 0 {
		return
	}

	// Remove the members together. Each call scans the group, and a network failure can expire all
	// sessions at once.
	if err := g.removeMembers(now, removed...); err == nil {
		return
	}

	// The removal could not be written. Postpone the expired deadlines to retry it later.
	for _, m := range removed {
		member.PostponeExpired(now, &m.ExpiresAt, &m.revokeDeadline, &m.joinDeadline)
	}
}

// OnDisconnect handles the closing of a member's heartbeat connection. It clears the expected
// heartbeat time and shortens the session, except for static members, which are expected to return.
// Only the member's newest connection counts: a node may detect an older connection's loss minutes
// after the client reconnected, even after a reload.
func (s *Service) OnDisconnect(now int64, group, id string, connection uint64, intervalMS int64) {
	g := s.lookupGroup(group)
	if g == nil {
		return
	}
	m := g.members[id]
	if m == nil || connection != m.connection {
		return
	}

	m.nextHeartbeatAt = 0
	if m.Instance == nil {
		m.OnDisconnect(now, intervalMS)
		g.InvalidateDeadline()
	}
}

// ShiftDeadlines implements offsets.Membership.
func (g *group) ShiftDeadlines(deltaMS int64) {
	for _, m := range g.members {
		for _, deadline := range []*int64{&m.ExpiresAt, &m.revokeDeadline, &m.joinDeadline, &m.nextHeartbeatAt} {
			if *deadline != 0 {
				*deadline += deltaMS
			}
		}
	}
}

// OnLoaded implements offsets.Membership. It restarts session and revocation timers.
func (g *group) OnLoaded(now int64) {
	for _, m := range g.members {
		m.SessionMS = g.service.config.SessionTimeoutMS(g.ID)
		if m.Classic != nil {
			m.SessionMS = int64(m.Classic.SessionMS)
		}
		m.ExpiresAt = now + m.SessionMS
		g.resetRevokeDeadline(now, m)
	}
}

// touchMember renews the session regardless of the request's outcome. While the log is read-only,
// it also extends the revocation and rejoin deadlines, because the member's progress cannot be
// persisted.
func (g *group) touchMember(now int64, m *groupMember, reported ownedPartitions, sessionMS int64) {
	m.Touch(now, sessionMS)
	if g.service.manager.Writable() {
		return
	}

	if reported.isDisjointFrom(m.Revoking) {
		g.resetRevokeDeadline(now, m)
	}
	if m.joinDeadline != 0 {
		m.joinDeadline = now + int64(m.RebalanceMS)
	}
}

// resetRevokeDeadline starts the revocation timer if m must revoke partitions, and clears it
// otherwise.
func (g *group) resetRevokeDeadline(now int64, m *groupMember) {
	m.revokeDeadline = 0
	if m.State == member.Unrevoked && m.Classic == nil {
		m.revokeDeadline = now + int64(m.RebalanceMS)
	}
}
