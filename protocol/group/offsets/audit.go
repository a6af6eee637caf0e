package offsets

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Known is what records say of a group, as text.
type Known struct {
	Offsets string
	Members string // "" while the group runs ahead of the log
}

// Audit tells what records say of each group, by id, and of producers, by "": the next coordinator,
// which reads them, has to know the same. It returns an error if what is counted, charged or
// remembered does not fit what is there. Tests hold every step to it.
func (c *Groups) Audit() (map[string]Known, error) {
	all, sum := make(map[string]Known), int64(len(c.producers))*producerOverhead
	for id, g := range c.groups {
		if at := g.kind.Deadline(); !g.stale && coordination.EarlierDeadline(g.due, at) != g.due {
			return nil, fmt.Errorf("group %s is due at %d, and thought to be at %d", id, at, g.due)
		}
		if (g.stale || g.due != 0 || g.Behind) && c.astir[id] != g {
			return nil, fmt.Errorf("group %s is due at %d, and nobody looks at it", id, g.due)
		}
		var members strings.Builder
		if err := g.kind.Audit(&members); err != nil {
			return nil, fmt.Errorf("group %s: %w", id, err)
		}
		offsets, bytes := g.audit()
		if sum += bytes + g.kind.Bytes(); g.recorded {
			all[id] = Known{offsets, members.String()}
		}
	}
	if sum != c.memory.Used() {
		return nil, fmt.Errorf("charged %d for %d", c.memory.Used(), sum)
	}
	var producers strings.Builder
	for _, id := range slices.Sorted(maps.Keys(c.producers)) {
		p := c.producers[id]
		fmt.Fprintf(&producers, "%d: %d %d %q\n", id, p.epoch, p.coordinator, p.touched())
	}
	all[""] = Known{producers.String(), ""}
	return all, nil
}

// audit tells a group's offsets, and what they and the group itself take.
func (g *Group) audit() (text string, bytes int64) {
	var out strings.Builder
	fmt.Fprintf(&out, "ended=%v\n", g.Ended)
	for _, k := range g.everyKey() {
		if o, ok := g.offsets[k]; ok {
			fmt.Fprintf(&out, "%+v %+v\n", k, o)
			bytes += offsetBytes(k, o)
		}
		if g.unstable(k) {
			fmt.Fprintf(&out, "pending %+v %+v\n", k, g.transactional[k])
		}
		for _, o := range g.transactional[k] {
			bytes += pendingOffsetBytes(k, o)
		}
	}
	return out.String(), bytes + int64(2*len(g.ID)) + groupOverhead
}
