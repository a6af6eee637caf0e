package streams

import (
	"slices"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// ApplyRecord implements member.RecordApplier.
func (g *group) ApplyRecord(subject string, v member.Value) {
	g.endpoints.valid = false
	g.interimStale = true

	switch v := v.(type) {
	case *groupEpoch:
		g.groupEpoch = *v
	case *member.TargetEpoch:
		g.targetEpoch = *v
	case *topologyValue:
		g.ApplyTombstone(g.Key(topologyType, ""))
		g.topology = v.Topology
		g.description = v.description
		g.subtopologyByTopic = topology.SubtopologyBySource(v.Topology)
		g.topologyDigest = hashTopology(g.topology)
		g.AdjustMemory(topology.Size(g.topology) + topology.DescriptionSize(g.description))
	case *targetAssignment:
		g.ApplyTombstone(g.Key(targetType, subject))
		g.targets[subject] = v.tasksByRole
		g.AdjustMemory(v.size())
	case *memberMetadata:
		m := g.ensureMember(subject)
		g.AdjustMemory(v.size() - m.memberMetadata.size())
		member.UpdateInstanceID(g.static, subject, m.instance, v.instance)
		m.memberMetadata = *v
	case *currentAssignment:
		g.setCurrentAssignment(g.ensureMember(subject), v)
	}
}

// ensureMember returns member id, creating it if this is its first record.
func (g *group) ensureMember(id string) *groupMember {
	m := g.members[id]
	if m == nil {
		m = &groupMember{id: id}
		g.members[id] = m
		g.AdjustMemory(int64(2*len(id)) + m.memberMetadata.size())
	}
	return m
}

// setCurrentAssignment replaces the assignment of m and updates the task indexes and memory usage.
func (g *group) setCurrentAssignment(m *groupMember, v *currentAssignment) {
	for _, tasks := range []tasksByRole{m.assigned, m.revoking} {
		for role, s := range tasks {
			for _, t := range s {
				if role == active && g.activeOwners[t.task] == m.id {
					delete(g.activeOwners, t.task)
				}
				g.removeTaskHolder(t.task, m.id)
			}
		}
		g.AdjustMemory(-4 * tasks.size())
	}

	m.currentAssignment = *v
	for _, tasks := range []tasksByRole{m.assigned, m.revoking} {
		for role, s := range tasks {
			for _, t := range s {
				if role == active {
					g.activeOwners[t.task] = m.id
				}
				g.taskHolders[t.task] = append(g.taskHolders[t.task], m.id)
			}
		}
		g.AdjustMemory(4 * tasks.size())
	}
}

func (g *group) removeTaskHolder(t task, id string) {
	all := g.taskHolders[t]
	if at := slices.Index(all, id); at >= 0 {
		all = slices.Delete(all, at, at+1)
	}
	g.taskHolders[t] = all
	if len(all) == 0 {
		delete(g.taskHolders, t)
	}
}

// ApplyTombstone implements member.RecordApplier. A member metadata tombstone removes the member.
func (g *group) ApplyTombstone(k member.Key) {
	g.endpoints.valid = false

	switch k.RecordType {
	case epochType:
		g.MarkTombstoned()
	case targetEpochType:
		g.targetEpoch = member.TargetEpoch{}
	case topologyType:
		if g.topology != nil {
			g.AdjustMemory(-topology.Size(g.topology) - topology.DescriptionSize(g.description))
			g.topology = nil
			g.description = nil
			g.subtopologyByTopic = nil
			g.descriptionRequest = descriptionRequest{}
		}
	case targetType:
		g.AdjustMemory(-g.targets[k.Subject].size())
		delete(g.targets, k.Subject)
	case currentType:
		if m := g.members[k.Subject]; m != nil {
			g.setCurrentAssignment(m, &currentAssignment{})
		}
	case memberType:
		if m := g.members[k.Subject]; m != nil {
			g.setCurrentAssignment(m, &currentAssignment{})
			g.storeTaskOffsets(m, nil)
			g.AdjustMemory(-int64(2*len(m.id)) - m.memberMetadata.size())
			g.AdjustMemory(-g.interim[k.Subject].size())
			delete(g.interim, k.Subject)
			delete(g.members, k.Subject)
			member.UpdateInstanceID(g.static, m.id, m.instance, nil)
		}
	}
}
