package consumer

import "github.com/troupe-mq/troupe/protocol/coordination/group/member"

// Identify implements member.Timed.
func (m *groupMember) Identify() (id, clientID, clientHost string) {
	return m.id, m.ClientID, m.ClientHost
}

// Deadline implements offsets.Membership.
func (g *group) Deadline() int64 { return member.Deadline(g.members) }

// Expire implements offsets.Membership.
func (g *group) Expire(now int64) { member.Expire(g.Group, now, g.sortedMembers(), g.removeMembers) }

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
		m.ShiftDeadlines(deltaMS)
		member.ShiftDeadlines(deltaMS, &m.nextHeartbeatAt)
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
	if m.JoinDeadline != 0 {
		m.JoinDeadline = now + int64(m.RebalanceMS)
	}
}

// resetRevokeDeadline starts the revocation timer if m must revoke partitions, and clears it
// otherwise.
func (g *group) resetRevokeDeadline(now int64, m *groupMember) {
	m.RevokeDeadline = 0
	if m.State == member.Unrevoked && m.Classic == nil {
		m.RevokeDeadline = now + int64(m.RebalanceMS)
	}
}
