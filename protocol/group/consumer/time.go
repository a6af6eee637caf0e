package consumer

import (
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Deadline implements offsets.Kind.
func (g *group) Deadline() (next int64) {
	for _, m := range g.members {
		next = coordination.EarlierDeadline(next, m.due())
	}
	return next
}

// due is when a member is removed unless it does something before, 0 if it is waited for anyhow.
func (m *groupMember) due() int64 {
	if m.PendingResponses > 0 {
		return m.revokeDeadline
	}
	return coordination.EarlierDeadline(m.revokeDeadline, coordination.EarlierDeadline(m.ExpiresAt, m.joinDeadline))
}

// overdue reports whether a member was not heard of for its session, or did not give up in time
// what others wait for.
func (m *groupMember) overdue(now int64) bool {
	late := func(by int64) bool { return by != 0 && by <= now }
	return late(m.revokeDeadline) || m.PendingResponses == 0 && (late(m.ExpiresAt) || late(m.joinDeadline))
}

// Expire implements offsets.Kind.
func (g *group) Expire(now int64) {
	var gone []*groupMember
	for _, m := range g.sortedMembers() {
		if m.overdue(now) {
			gone = append(gone, m)
		}
	}
	if len(gone) == 0 || g.remove(now, gone...) == nil {
		return
	}
	for _, m := range gone {
		member.PostponeExpired(now, &m.ExpiresAt, &m.revokeDeadline, &m.joinDeadline)
	}
}

// Lost takes note that the connection is gone by which a member sent heartbeats: nobody knows
// when it comes. Static members keep their place for all of their session: they are there to come
// back to it. Only the newest connection that the member was heard by says anything of it: a node
// may learn minutes later than the client that an older one is gone, also after a new load.
func (c *Service) Lost(now int64, group, id string, connection uint64, intervalMS int64) {
	g := c.lookupGroup(group)
	if g == nil {
		return
	}
	m := g.members[id]
	if m == nil || connection != m.connection {
		return
	}
	if m.nextHeartbeatAt = 0; m.Instance == nil {
		m.OnDisconnect(now, intervalMS)
		g.InvalidateDeadline()
	}
}

// ShiftDeadlines implements offsets.Kind.
func (g *group) ShiftDeadlines(by int64) {
	for _, m := range g.members {
		for _, due := range []*int64{&m.ExpiresAt, &m.revokeDeadline, &m.joinDeadline, &m.nextHeartbeatAt} {
			if *due != 0 {
				*due += by
			}
		}
	}
}

// OnLoaded implements offsets.Kind: sessions begin anew, and so does the time to give something up.
func (g *group) OnLoaded(now int64) {
	for _, m := range g.members {
		m.SessionMS = g.service.config.SessionTimeoutMS(g.ID)
		if m.Classic != nil {
			m.SessionMS = int64(m.Classic.SessionMS)
		}
		m.ExpiresAt = now + m.SessionMS
		g.watch(now, m)
	}
}

// there takes note that a member asks, whatever it is answered. While the log takes no writes it
// has more time to do what it has to: nobody can note that it did.
func (g *group) there(now int64, m *groupMember, says owned, sessionMS int64) {
	m.Touch(now, sessionMS)
	if g.service.manager.Writable() {
		return
	}
	if says.free(m.Revoking) {
		g.watch(now, m)
	}
	if m.joinDeadline != 0 {
		m.joinDeadline = now + int64(m.RebalanceMS)
	}
}

// watch sees that a member gives up in time what it has to.
func (g *group) watch(now int64, m *groupMember) {
	m.revokeDeadline = 0
	if m.State == member.Unrevoked && m.Classic == nil {
		m.revokeDeadline = now + int64(m.RebalanceMS)
	}
}
