package streams

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// Audit implements offsets.Membership.
func (g *group) Audit(w io.Writer) error {
	fmt.Fprintf(w, "epoch=%+v target=%+v owners=%v\n", g.groupEpoch, g.targeted, g.does)
	sum := int64(0)
	if g.shape != nil {
		fmt.Fprintf(w, "%x\n", topology.AppendDescribed(nil, g.shape, g.description))
		sum += topology.Size(g.shape) + topology.DescriptionSize(g.description)
	}
	for _, m := range g.inOrder() {
		fmt.Fprintf(w, "%s %x %+v\n", m.id, m.streamer.AppendTo(nil), m.working)
		sum += int64(2*len(m.id)) + m.streamer.size() + 4*m.assigned.size() + 4*m.revoking.size() + int64(len(m.states))*stateBytes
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
	owners, holders := make(map[task]string), make(map[task][]string)
	for _, m := range g.inOrder() {
		for _, all := range []work{m.assigned, m.revoking} {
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
	if !maps.Equal(owners, g.does) {
		return fmt.Errorf("actual active task owners %v differ from the index %v", owners, g.does)
	}
	for t, ids := range g.holds {
		if indexed := slices.Sorted(slices.Values(ids)); !slices.Equal(indexed, holders[t]) {
			return fmt.Errorf("task %v is held by %v, but the index lists %v", t, holders[t], indexed)
		}
	}
	if len(holders) != len(g.holds) {
		return fmt.Errorf("members hold %d tasks, but the index lists %d", len(holders), len(g.holds))
	}
	return nil
}
