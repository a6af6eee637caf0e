package share

import (
	"fmt"
	"io"
	"maps"
	"slices"
)

// Audit implements offsets.Membership.
func (g *group) Audit(w io.Writer) error {
	fmt.Fprintf(w, "epoch=%+v target=%+v initialized=%+v\n", g.GroupEpoch, g.targetEpoch, g.initialized)

	sum := g.initialized.size()
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		fmt.Fprintf(w, "%s %x %+v\n", id, (&memberMetadata{m.Metadata}).AppendTo(nil), m.CurrentAssignment)
		sum += int64(2*len(id)) + m.Metadata.Size() + m.Assigned.Size()
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		fmt.Fprintf(w, "%s target=%v\n", id, g.targets[id].Partitions)
		sum += g.targets[id].Partitions.Size()
	}

	if sum != g.MemoryBytes() {
		return fmt.Errorf("memory accounting mismatch: charged %d bytes, want %d", g.MemoryBytes(), sum)
	}
	return nil
}
