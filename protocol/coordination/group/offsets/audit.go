package offsets

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// StateDump is a text representation of a group's persisted state.
type StateDump struct {
	Offsets string
	Members string // empty while the membership has unlogged changes
}

// Audit returns the persisted state by group ID, with producer state under the empty key. Tests
// compare it with a replay after every step. It returns an error if counters, caches or memory
// accounting are inconsistent.
func (mgr *Manager) Audit() (map[string]StateDump, error) {
	all := make(map[string]StateDump)
	sum := int64(len(mgr.producers)) * producerOverhead
	for id, g := range mgr.groups {
		at := g.membership.Deadline()
		if !g.deadlineStale && coordination.EarlierDeadline(g.deadline, at) != g.deadline {
			return nil, fmt.Errorf("group %s: actual deadline %d precedes cached deadline %d", id, at, g.deadline)
		}
		mustBeActive := g.deadlineStale || g.deadline != 0 || g.WriteDeferred
		if mustBeActive && mgr.active[id] != g {
			return nil, fmt.Errorf("group %s with deadline %d is missing from the active set", id, g.deadline)
		}

		var members strings.Builder
		if err := g.membership.Audit(&members); err != nil {
			return nil, fmt.Errorf("group %s: %w", id, err)
		}
		offsets, bytes := g.dumpOffsets()
		sum += bytes + g.membership.MemoryBytes()
		if g.persisted {
			all[id] = StateDump{Offsets: offsets, Members: members.String()}
		}
	}

	if sum != mgr.memory.Used() {
		return nil, fmt.Errorf("memory accounting mismatch: charged %d bytes, want %d", mgr.memory.Used(), sum)
	}

	var producers strings.Builder
	for _, id := range slices.Sorted(maps.Keys(mgr.producers)) {
		p := mgr.producers[id]
		fmt.Fprintf(&producers, "%d: %d %d %q\n", id, p.epoch, p.coordinatorEpoch, p.sortedGroupIDs())
	}
	all[""] = StateDump{Offsets: producers.String()}
	return all, nil
}

// dumpOffsets returns the group's offsets as text and its memory usage, excluding members.
func (g *Group) dumpOffsets() (text string, bytes int64) {
	var out strings.Builder
	fmt.Fprintf(&out, "ended=%v\n", g.Tombstoned)
	for _, k := range g.allOffsetKeys() {
		if o, ok := g.offsets.get(k); ok {
			fmt.Fprintf(&out, "%+v %+v\n", k, o)
			bytes += offsetBytes(o)
		}
		if g.hasPendingOffset(k) {
			fmt.Fprintf(&out, "pending %+v %+v\n", k, g.pendingOffsets[k])
		}
		for _, o := range g.pendingOffsets[k] {
			bytes += pendingOffsetBytes(k, o)
		}
	}
	return out.String(), bytes + int64(2*len(g.ID)) + groupOverhead
}
