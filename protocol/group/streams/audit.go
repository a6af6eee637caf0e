package streams

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// Audit implements offsets.Kind.
func (g *group) Audit(w io.Writer) error {
	fmt.Fprintf(w, "epoch=%+v targeted=%+v does=%v\n", g.groupEpoch, g.targeted, g.does)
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
		fmt.Fprintf(w, "%s is to have %v\n", id, g.targets[id])
		sum += g.targets[id].size()
	}
	for _, interim := range g.interim {
		sum += interim.size()
	}
	fmt.Fprintf(w, "static %v\n", g.static)
	if sum != g.MemoryBytes() {
		return fmt.Errorf("charged %d for %d", g.MemoryBytes(), sum)
	}
	return g.auditTasks()
}

// auditTasks returns an error if it is not remembered who has which task, or one is done twice.
func (g *group) auditTasks() error {
	does, holds := make(map[task]string), make(map[task][]string)
	for _, m := range g.inOrder() {
		for _, all := range []work{m.assigned, m.revoking} {
			for role, s := range all {
				for _, t := range s {
					if other := does[t.task]; role == active && other != "" {
						return fmt.Errorf("%v is done by %s and by %s", t.task, other, m.id)
					} else if role == active {
						does[t.task] = m.id
					}
					holds[t.task] = append(holds[t.task], m.id)
				}
			}
		}
	}
	if !maps.Equal(does, g.does) {
		return fmt.Errorf("tasks are done by %v, and thought to be by %v", does, g.does)
	}
	for t, ids := range g.holds {
		if has := slices.Sorted(slices.Values(ids)); !slices.Equal(has, holds[t]) {
			return fmt.Errorf("%v is had by %v, and thought to be by %v", t, holds[t], has)
		}
	}
	if len(holds) != len(g.holds) {
		return fmt.Errorf("%d tasks are had, and thought to be %d", len(holds), len(g.holds))
	}
	return nil
}
