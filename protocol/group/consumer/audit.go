package consumer

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Audit implements offsets.Kind.
func (g *group) Audit(w io.Writer) error {
	fmt.Fprintf(w, "epoch=%+v targeted=%+v owners=%v\n", g.GroupEpoch, g.targeted, g.owners)
	for _, regex := range slices.Sorted(maps.Keys(g.matches)) {
		fmt.Fprintf(w, "%s %+v\n", regex, *g.matches[regex])
	}
	sum, owners, modern := int64(0), make(map[member.Partition]string), 0
	for _, m := range g.inOrder() {
		if m.Classic == nil {
			modern++
		}
		fmt.Fprintf(w, "%s %x %+v\n", m.id, m.Metadata.AppendTo(nil), m.CurrentAssignment)
		sum += int64(2*len(m.id)) + m.Metadata.Size() + 2*m.Assigned.Size() + 2*m.Revoking.Size()
		for _, p := range append(m.Assigned.All(), m.Revoking.All()...) {
			if other := owners[p]; other != "" {
				return fmt.Errorf("%v is of %s and of %s", p, other, m.id)
			}
			owners[p] = m.id
		}
	}
	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		fmt.Fprintf(w, "%s is to have %v\n", id, g.targets[id].Partitions)
		sum += g.targets[id].Partitions.Size()
	}
	fmt.Fprintf(w, "static %v\n", g.static)
	for _, m := range g.matches {
		sum += m.Size()
	}
	for regex := range g.looks {
		if g.matches[regex] == nil {
			return fmt.Errorf("%q is kept, which no member has", regex)
		}
	}
	switch {
	case modern != g.modern:
		return fmt.Errorf("%d members use the consumer protocol, and %d are thought to", modern, g.modern)
	case sum != g.MemoryBytes():
		return fmt.Errorf("charged %d for %d", g.MemoryBytes(), sum)
	case !maps.Equal(owners, g.owners):
		return fmt.Errorf("owners are %v, and thought to be %v", owners, g.owners)
	}
	return nil
}
