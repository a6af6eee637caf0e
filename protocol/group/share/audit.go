package share

import (
	"fmt"
	"io"
	"maps"
	"slices"
)

// Audit implements offsets.Kind.
func (g *group) Audit(w io.Writer) error {
	fmt.Fprintf(w, "epoch=%+v targeted=%+v begun=%+v\n", g.GroupEpoch, g.targeted, g.begun)
	sum := g.begun.size()
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		fmt.Fprintf(w, "%s %x %+v\n", id, (&subscriber{m.Metadata}).AppendTo(nil), m.CurrentAssignment)
		sum += int64(2*len(id)) + m.Metadata.Size() + m.Assigned.Size()
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		fmt.Fprintf(w, "%s is to have %v\n", id, g.targets[id].Partitions)
		sum += g.targets[id].Partitions.Size()
	}
	if sum != g.MemoryBytes() {
		return fmt.Errorf("charged %d for %d", g.MemoryBytes(), sum)
	}
	return nil
}
