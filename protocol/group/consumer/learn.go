package consumer

import (
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Learn implements member.Learner: it takes what a record says.
func (g *group) Learn(of string, v member.Value) {
	switch v := v.(type) {
	case *member.GroupEpoch:
		g.GroupEpoch = *v
	case *member.TargetEpoch:
		g.targeted = *v
	case *member.Target:
		g.Lose(g.Key(targetType, of))
		g.targets[of] = v
		g.Settle(v.Partitions.Size())
	case *member.Matches:
		g.Settle(v.Size() - g.matches[of].Size())
		g.matches[of] = v
	case *member.Subscriber:
		m := g.member(of)
		g.Settle(v.Size() - m.Subscriber.Size())
		member.SetInstance(g.static, of, m.Instance, v.Instance)
		g.count(m, -1)
		m.Subscriber = *v
		g.count(m, 1)
	case *member.Holding:
		m := g.member(of)
		g.hold(m, v)
	}
}

// member returns a member, of whom this may be the first that is known.
func (g *group) member(id string) *subscribed {
	m := g.members[id]
	if m == nil {
		m = &subscribed{id: id}
		g.members[id] = m
		g.Settle(int64(2*len(id)) + m.Subscriber.Size())
		g.count(m, 1)
	}
	return m
}

// count notes that there is one more member, or less, that uses the consumer protocol.
func (g *group) count(m *subscribed, by int) {
	if m.Classic == nil {
		g.modern += by
	}
}

// hold gives a member what it has now, and frees what it had.
func (g *group) hold(m *subscribed, v *member.Holding) {
	for _, set := range []member.Partitions{m.Assigned, m.Revoking} {
		for _, p := range set.All() {
			if g.owners[p] == m.id {
				delete(g.owners, p)
			}
		}
		g.Settle(-2 * set.Size())
	}
	m.Holding = *v
	for _, set := range []member.Partitions{m.Assigned, m.Revoking} {
		for _, p := range set.All() {
			g.owners[p] = m.id
		}
		g.Settle(2 * set.Size())
	}
}

// Lose implements member.Learner: it forgets what a key names. A member is forgotten with what it
// said of itself.
func (g *group) Lose(k member.Key) {
	switch k.Type {
	case epochType:
		g.MarkTombstoned()
	case targetEpochType:
		g.targeted = member.TargetEpoch{}
	case targetType:
		if t := g.targets[k.Of]; t != nil {
			delete(g.targets, k.Of)
			g.Settle(-t.Partitions.Size())
		}
	case regexType:
		if m := g.matches[k.Of]; m != nil {
			delete(g.matches, k.Of)
			delete(g.looks, k.Of)
			g.Settle(-m.Size())
		}
	case currentType:
		if m := g.members[k.Of]; m != nil {
			g.hold(m, &member.Holding{})
		}
	case memberType:
		if m := g.members[k.Of]; m != nil {
			g.hold(m, &member.Holding{})
			g.Settle(-int64(2*len(m.id)) - m.Subscriber.Size())
			g.count(m, -1)
			delete(g.members, k.Of)
			member.SetInstance(g.static, m.id, m.Instance, nil)
		}
	}
}
