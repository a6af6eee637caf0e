package streams

import (
	"slices"

	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// ApplyRecord implements member.RecordApplier.
func (g *group) ApplyRecord(subject string, v member.Value) {
	g.where.fresh, g.stale = false, true
	switch v := v.(type) {
	case *groupEpoch:
		g.groupEpoch = *v
	case *member.TargetEpoch:
		g.targeted = *v
	case *shape:
		g.ApplyTombstone(g.Key(topologyType, ""))
		g.shape, g.description, g.reads = v.Topology, v.description, topology.Readers(v.Topology)
		g.digest = digestOf(g.shape)
		g.AdjustMemory(topology.Size(g.shape) + topology.DescriptionSize(g.description))
	case *workTarget:
		g.ApplyTombstone(g.Key(targetType, subject))
		g.targets[subject] = v.work
		g.AdjustMemory(v.size())
	case *streamer:
		m := g.ensureMember(subject)
		g.AdjustMemory(v.size() - m.streamer.size())
		member.UpdateInstanceID(g.static, subject, m.instance, v.instance)
		m.streamer = *v
	case *working:
		g.setCurrentAssignment(g.ensureMember(subject), v)
	}
}

// ensureMember returns member id, creating it if this is its first record.
func (g *group) ensureMember(id string) *worker {
	m := g.members[id]
	if m == nil {
		m = &worker{id: id}
		g.members[id] = m
		g.AdjustMemory(int64(2*len(id)) + m.streamer.size())
	}
	return m
}

// setCurrentAssignment replaces the assignment of m and updates the task indexes and memory usage.
func (g *group) setCurrentAssignment(m *worker, v *working) {
	for _, w := range []work{m.assigned, m.revoking} {
		for role, s := range w {
			for _, t := range s {
				if role == active && g.does[t.task] == m.id {
					delete(g.does, t.task)
				}
				g.removeTaskHolder(t.task, m.id)
			}
		}
		g.AdjustMemory(-4 * w.size())
	}
	m.working = *v
	for _, w := range []work{m.assigned, m.revoking} {
		for role, s := range w {
			for _, t := range s {
				if role == active {
					g.does[t.task] = m.id
				}
				g.holds[t.task] = append(g.holds[t.task], m.id)
			}
		}
		g.AdjustMemory(4 * w.size())
	}
}

func (g *group) removeTaskHolder(t task, id string) {
	all := g.holds[t]
	if at := slices.Index(all, id); at >= 0 {
		all = slices.Delete(all, at, at+1)
	}
	if g.holds[t] = all; len(all) == 0 {
		delete(g.holds, t)
	}
}

// ApplyTombstone implements member.RecordApplier. A member metadata tombstone removes the member.
func (g *group) ApplyTombstone(k member.Key) {
	g.where.fresh = false
	switch k.RecordType {
	case epochType:
		g.MarkTombstoned()
	case targetEpochType:
		g.targeted = member.TargetEpoch{}
	case topologyType:
		if g.shape != nil {
			g.AdjustMemory(-topology.Size(g.shape) - topology.DescriptionSize(g.description))
			g.shape, g.description, g.reads, g.asking = nil, nil, nil, asking{}
		}
	case targetType:
		g.AdjustMemory(-g.targets[k.Subject].size())
		delete(g.targets, k.Subject)
	case currentType:
		if m := g.members[k.Subject]; m != nil {
			g.setCurrentAssignment(m, &working{})
		}
	case memberType:
		if m := g.members[k.Subject]; m != nil {
			g.setCurrentAssignment(m, &working{})
			g.remember(m, nil)
			g.AdjustMemory(-int64(2*len(m.id)) - m.streamer.size())
			g.AdjustMemory(-g.interim[k.Subject].size())
			delete(g.interim, k.Subject)
			delete(g.members, k.Subject)
			member.UpdateInstanceID(g.static, m.id, m.instance, nil)
		}
	}
}
