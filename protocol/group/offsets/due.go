package offsets

import "github.com/troupe-mq/troupe/protocol/coordination"

// NextDeadline implements coordination.Core.
func (c *Groups) NextDeadline() (next int64) {
	for id, g := range c.astir {
		if at := g.next(); at != 0 || g.Behind {
			next = coordination.EarlierDeadline(next, at)
		} else {
			delete(c.astir, id)
		}
	}
	return next
}

// Expire implements coordination.Core: sessions end, and so do rebalances.
func (c *Groups) Expire(now int64) {
	due := func(g *Group) bool { at := g.next(); return at != 0 && at <= now || g.Behind && c.Writable() }
	for _, id := range groupsWhere(c.astir, due) {
		g := c.groups[id]
		g.kind.Expire(now)
		g.Rescheduled()
		c.Tidy(id)
	}
}

// Rescheduled has it looked for anew when something of the group is due. Who changes that by other
// means than a request about the group, or a record, calls it.
func (g *Group) Rescheduled() {
	g.stale = true
	g.stir()
}

// stir has the group looked at by each turn until nothing of it is due.
func (g *Group) stir() {
	if g.in.groups[g.ID] == g {
		g.in.astir[g.ID] = g
	}
}

// next is the deadline of a group, looked for again if something happened to it: there may be many
// members, and ids that were handed out, in groups that nobody asks for in this turn.
func (g *Group) next() int64 {
	if g.stale {
		g.due, g.stale = g.kind.Deadline(), false
	}
	return g.due
}
