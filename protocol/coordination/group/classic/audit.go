package classic

import (
	"fmt"
	"io"
	"maps"
	"strconv"
)

// Audit implements offsets.Membership.
func (g *Group) Audit(w io.Writer) error {
	if err := g.checkInvariants(); err != nil {
		return err
	}

	downgraded := g.state == stable && g.leader == "" // about to rebalance
	if g.state == stable && !downgraded && g.members[g.leader] == nil {
		return fmt.Errorf("leader %q of a stable group is not a member", g.leader)
	}

	rebalancing := g.state != stable && g.state != empty
	if g.WriteDeferred || downgraded || rebalancing {
		return nil
	}
	g.dumpState(w)
	return nil
}

// checkInvariants verifies memory accounting, protocol counts and the static member index.
func (g *Group) checkInvariants() error {
	supported := make(map[string]int)
	for _, m := range g.members {
		if m.bytes != m.size() {
			return fmt.Errorf("member %s: charged %d bytes, want %d", m.ID, m.bytes, m.size())
		}
		if m.Instance != nil && g.static[*m.Instance] != m.ID {
			return fmt.Errorf("member %s has instance ID %s, which is mapped to %q",
				m.ID, *m.Instance, g.static[*m.Instance])
		}
		for _, p := range m.Protocols {
			supported[p.Name]++
		}
	}

	if !maps.Equal(supported, g.protocolCounts) {
		return fmt.Errorf("actual protocol counts %v differ from cached counts %v", supported, g.protocolCounts)
	}
	for instance, id := range g.static {
		if m := g.members[id]; m == nil || m.Instance == nil || *m.Instance != instance {
			return fmt.Errorf("instance ID %s is mapped to %s, which is not a member with that instance ID",
				instance, id)
		}
	}
	return nil
}

// dumpState writes the persisted group state to w.
func (g *Group) dumpState(w io.Writer) {
	fmt.Fprintf(w, "%s generation=%d protocol=%q of %q leader=%q\n",
		g.state, g.generation, g.protocol, g.protocolType, g.leader)
	if g.protocolType != "" && g.state == empty {
		fmt.Fprintf(w, "since %d\n", g.stateTime)
	}

	for _, m := range g.sortedMembers() {
		instance := "none"
		if m.Instance != nil {
			instance = strconv.Quote(*m.Instance)
		}
		fmt.Fprintf(w, "%s (%s) of %s at %s, %d, %d: %q %q\n", m.ID, instance, m.ClientID, m.ClientHost,
			m.SessionMS, m.RebalanceMS, m.metadata(g.protocol), m.Assignment)
	}
}
