package consumer

import (
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// ApplyRecord implements member.Learner: it takes what a record says.
func (g *group) ApplyRecord(of string, v member.Value) {
	switch v := v.(type) {
	case *member.GroupEpoch:
		g.GroupEpoch = *v
	case *member.TargetEpoch:
		g.targeted = *v
	case *member.TargetAssignment:
		g.ApplyTombstone(g.Key(targetType, of))
		g.targets[of] = v
		g.AdjustMemory(v.Partitions.Size())
	case *member.ResolvedRegex:
		g.AdjustMemory(v.Size() - g.matches[of].Size())
		g.matches[of] = v
	case *member.Metadata:
		m := g.member(of)
		g.AdjustMemory(v.Size() - m.Metadata.Size())
		member.UpdateInstanceID(g.static, of, m.Instance, v.Instance)
		g.count(m, -1)
		m.Metadata = *v
		g.count(m, 1)
	case *member.CurrentAssignment:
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
		g.AdjustMemory(int64(2*len(id)) + m.Metadata.Size())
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
func (g *group) hold(m *subscribed, v *member.CurrentAssignment) {
	for _, set := range []member.Partitions{m.Assigned, m.Revoking} {
		for _, p := range set.All() {
			if g.owners[p] == m.id {
				delete(g.owners, p)
			}
		}
		g.AdjustMemory(-2 * set.Size())
	}
	m.CurrentAssignment = *v
	for _, set := range []member.Partitions{m.Assigned, m.Revoking} {
		for _, p := range set.All() {
			g.owners[p] = m.id
		}
		g.AdjustMemory(2 * set.Size())
	}
}

// ApplyTombstone implements member.Learner: it forgets what a key names. A member is forgotten with what it
// said of itself.
func (g *group) ApplyTombstone(k member.Key) {
	switch k.RecordType {
	case epochType:
		g.MarkTombstoned()
	case targetEpochType:
		g.targeted = member.TargetEpoch{}
	case targetType:
		if t := g.targets[k.Subject]; t != nil {
			delete(g.targets, k.Subject)
			g.AdjustMemory(-t.Partitions.Size())
		}
	case regexType:
		if m := g.matches[k.Subject]; m != nil {
			delete(g.matches, k.Subject)
			delete(g.looks, k.Subject)
			g.AdjustMemory(-m.Size())
		}
	case currentType:
		if m := g.members[k.Subject]; m != nil {
			g.hold(m, &member.CurrentAssignment{})
		}
	case memberType:
		if m := g.members[k.Subject]; m != nil {
			g.hold(m, &member.CurrentAssignment{})
			g.AdjustMemory(-int64(2*len(m.id)) - m.Metadata.Size())
			g.count(m, -1)
			delete(g.members, k.Subject)
			member.UpdateInstanceID(g.static, m.id, m.Instance, nil)
		}
	}
}
