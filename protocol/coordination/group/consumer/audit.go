package consumer

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Audit implements offsets.Membership.
func (g *group) Audit(w io.Writer) error {
	fmt.Fprintf(w, "epoch=%+v targeted=%+v owners=%v\n", g.GroupEpoch, g.targetEpoch, g.owners)
	for _, regex := range slices.Sorted(maps.Keys(g.regexes)) {
		fmt.Fprintf(w, "%s %+v\n", regex, *g.regexes[regex])
	}

	sum := int64(0)
	owners := make(map[member.Partition]string)
	nonClassic := 0
	for _, m := range g.sortedMembers() {
		if m.Classic == nil {
			nonClassic++
		}
		fmt.Fprintf(w, "%s %x %+v\n", m.id, m.Metadata.AppendTo(nil), m.CurrentAssignment)
		sum += int64(2*len(m.id)) + m.Metadata.Size() + 2*m.Assigned.Size() + 2*m.Revoking.Size()
		for _, p := range append(m.Assigned.All(), m.Revoking.All()...) {
			if other := owners[p]; other != "" {
				return fmt.Errorf("partition %v is owned by both %s and %s", p, other, m.id)
			}
			owners[p] = m.id
		}
	}

	for _, id := range slices.Sorted(maps.Keys(g.targets)) {
		fmt.Fprintf(w, "%s target=%v\n", id, g.targets[id].Partitions)
		sum += g.targets[id].Partitions.Size()
	}

	fmt.Fprintf(w, "static %v\n", g.static)
	for _, m := range g.regexes {
		sum += m.Size()
	}
	for regex := range g.regexCache {
		if g.regexes[regex] == nil {
			return fmt.Errorf("unused regular expression %q is still cached", regex)
		}
	}

	switch {
	case nonClassic != g.nonClassicCount:
		return fmt.Errorf("found %d consumer protocol members, but the cached count is %d",
			nonClassic, g.nonClassicCount)
	case sum != g.MemoryBytes():
		return fmt.Errorf("memory accounting mismatch: charged %d bytes, want %d", g.MemoryBytes(), sum)
	case !maps.Equal(owners, g.owners):
		return fmt.Errorf("actual partition owners %v differ from the index %v", owners, g.owners)
	}
	return nil
}
