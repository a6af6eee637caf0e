package consumer

import (
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// ApplyRecord implements member.RecordApplier.
func (g *group) ApplyRecord(subject string, v member.Value) {
	switch v := v.(type) {
	case *member.GroupEpoch:
		g.GroupEpoch = *v
	case *member.TargetEpoch:
		g.targetEpoch = *v
	case *member.TargetAssignment:
		g.ApplyTombstone(g.Key(targetType, subject))
		g.targets[subject] = v
		g.AdjustMemory(v.Partitions.Size())
	case *member.ResolvedRegex:
		g.AdjustMemory(v.Size() - g.regexes[subject].Size())
		g.regexes[subject] = v
	case *member.Metadata:
		m := g.ensureMember(subject)
		g.AdjustMemory(v.Size() - m.Metadata.Size())
		member.UpdateInstanceID(g.static, subject, m.Instance, v.Instance)
		g.adjustNonClassicCount(m, -1)
		m.Metadata = *v
		g.adjustNonClassicCount(m, 1)
	case *member.CurrentAssignment:
		m := g.ensureMember(subject)
		g.setCurrentAssignment(m, v)
	}
}

// ensureMember returns member id, creating it if this is its first record.
func (g *group) ensureMember(id string) *groupMember {
	m := g.members[id]
	if m == nil {
		m = &groupMember{id: id}
		g.members[id] = m
		g.AdjustMemory(int64(2*len(id)) + m.Metadata.Size())
		g.adjustNonClassicCount(m, 1)
	}
	return m
}

// adjustNonClassicCount adds delta to nonClassicCount if m uses the consumer protocol.
func (g *group) adjustNonClassicCount(m *groupMember, delta int) {
	if m.Classic == nil {
		g.nonClassicCount += delta
	}
}

// setCurrentAssignment replaces the assignment of m and updates the owner index and memory usage.
func (g *group) setCurrentAssignment(m *groupMember, v *member.CurrentAssignment) {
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

// ApplyTombstone implements member.RecordApplier. A member metadata tombstone removes the member.
func (g *group) ApplyTombstone(k member.Key) {
	switch k.RecordType {
	case epochType:
		g.MarkTombstoned()
	case targetEpochType:
		g.targetEpoch = member.TargetEpoch{}
	case targetType:
		if t := g.targets[k.Subject]; t != nil {
			delete(g.targets, k.Subject)
			g.AdjustMemory(-t.Partitions.Size())
		}
	case regexType:
		if m := g.regexes[k.Subject]; m != nil {
			delete(g.regexes, k.Subject)
			delete(g.regexCache, k.Subject)
			g.AdjustMemory(-m.Size())
		}
	case currentType:
		if m := g.members[k.Subject]; m != nil {
			g.setCurrentAssignment(m, &member.CurrentAssignment{})
		}
	case memberType:
		if m := g.members[k.Subject]; m != nil {
			g.setCurrentAssignment(m, &member.CurrentAssignment{})
			g.AdjustMemory(-int64(2*len(m.id)) - m.Metadata.Size())
			g.adjustNonClassicCount(m, -1)
			delete(g.members, k.Subject)
			member.UpdateInstanceID(g.static, m.id, m.Instance, nil)
		}
	}
}
