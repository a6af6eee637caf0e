package streams

import (
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Deadline implements offsets.Kind.
func (g *group) Deadline() (next int64) {
	for _, m := range g.members {
		next = coordination.EarlierDeadline(next, m.revokeBy)
		if m.PendingResponses == 0 {
			next = coordination.EarlierDeadline(next, m.ExpiresAt)
		}
	}
	return next
}

// Expire implements offsets.Kind: who was not heard of for its session is removed, and who did not
// give up in time what others wait for.
func (g *group) Expire(now int64) {
	var removed []*worker
	for _, m := range g.inOrder() {
		if m.revokeBy != 0 && m.revokeBy <= now || m.PendingResponses == 0 && m.ExpiresAt <= now {
			removed = append(removed, m)
		}
	}
	if len(removed) == 0 || g.remove(now, removed...) == nil {
		return
	}
	for _, m := range removed {
		member.PostponeExpired(now, &m.ExpiresAt, &m.revokeBy)
	}
}

// ShiftDeadlines implements offsets.Kind.
func (g *group) ShiftDeadlines(by int64) {
	if g.waits != 0 {
		g.waits += by
	}
	if g.asking.next != 0 {
		g.asking.next += by
	}
	if g.unheardUntil != 0 {
		g.unheardUntil += by
	}
	for _, m := range g.members {
		m.ExpiresAt += by
		if m.revokeBy != 0 {
			m.revokeBy += by
		}
	}
}

// OnLoaded implements offsets.Kind: sessions begin anew, and so does the time to give something up.
func (g *group) OnLoaded(now int64) {
	g.asking.anew = len(g.members) == 0
	g.unheardUntil = now + g.in.config.SessionTimeoutMS(g.ID)
	for _, m := range g.members {
		m.SessionMS = g.in.config.SessionTimeoutMS(g.ID)
		m.ExpiresAt = now + m.SessionMS
		m.watch(now)
	}
}

// there takes note that a member asks, whatever it is answered. While the log takes no writes it
// has more time to give up what it has to: nobody can note that it did.
func (g *group) there(now int64, m *worker, says *work, sessionMS int64) {
	m.Touch(now, sessionMS)
	if !g.in.all.Writable() && says.free(m.revoking) {
		m.watch(now)
	}
}

// watch sees that a member gives up in time what it has to.
func (m *worker) watch(now int64) {
	m.revokeBy = 0
	if m.stage == member.Unrevoked {
		m.revokeBy = now + int64(m.rebalanceMS)
	}
}
