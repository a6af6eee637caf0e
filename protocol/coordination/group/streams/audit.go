package streams

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// Audit implements offsets.Membership.
func (g *group) Audit(w io.Writer) error {
	fmt.Fprintf(w, "epoch=%+v target=%+v owners=%v\n", g.groupEpoch, g.targetEpoch, g.activeOwners)
	sum := int64(0)
	if g.topology != nil {
		fmt.Fprintf(w, "%x\n", topology.AppendWithDescription(nil, g.topology, g.description))
		sum += topology.Size(g.topology) + topology.DescriptionSize(g.description)
	}

	for _, m := range g.sortedMembers() {
		fmt.Fprintf(w, "%s %x %+v\n", m.id, m.memberMetadata.AppendTo(nil), m.currentAssignment)
		sum += int64(2*len(m.id)) + m.memberMetadata.size() + 4*m.assigned.size() + 4*m.revoking.size() +
			int64(len(m.taskOffsets))*taskOffsetBytes
	}

	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		fmt.Fprintf(w, "%s target=%v\n", id, g.targets[id])
		sum += g.targets[id].size()
	}
	for _, interim := range g.interim {
		sum += interim.size()
	}

	fmt.Fprintf(w, "static %v\n", g.static)
	if sum != g.MemoryBytes() {
		return fmt.Errorf("memory accounting mismatch: charged %d bytes, want %d", g.MemoryBytes(), sum)
	}
	return g.auditTasks()
}

// auditTasks verifies the task indexes and that no task is active on two members.
func (g *group) auditTasks() error {
	owners := make(map[task]string)
	holders := make(map[task][]string)
	for _, m := range g.sortedMembers() {
		for _, all := range []tasksByRole{m.assigned, m.revoking} {
			for role, s := range all {
				for _, t := range s {
					if other := owners[t.task]; role == active && other != "" {
						return fmt.Errorf("task %v is active on both %s and %s", t.task, other, m.id)
					} else if role == active {
						owners[t.task] = m.id
					}
					holders[t.task] = append(holders[t.task], m.id)
				}
			}
		}
	}

	if !maps.Equal(owners, g.activeOwners) {
		return fmt.Errorf("actual active task owners %v differ from the index %v", owners, g.activeOwners)
	}
	for t, ids := range g.taskHolders {
		if indexed := slices.Sorted(slices.Values(ids)); !slices.Equal(indexed, holders[t]) {
			return fmt.Errorf("task %v is held by %v, but the index lists %v", t, holders[t], indexed)
		}
	}
	if len(holders) != len(g.taskHolders) {
		return fmt.Errorf("members hold %d tasks, but the index lists %d", len(holders), len(g.taskHolders))
	}
	return nil
}
