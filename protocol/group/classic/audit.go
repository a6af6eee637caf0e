package classic

import (
	"fmt"
	"io"
	"maps"
	"strconv"
)

// Audit implements offsets.Kind.
func (g *Group) Audit(w io.Writer) error {
	if err := g.counted(); err != nil {
		return err
	}
	handed := g.state == stable && g.leader == "" // and about to rebalance
	if g.state == stable && !handed && g.members[g.leader] == nil {
		return fmt.Errorf("stable without its leader %q", g.leader)
	}
	if g.WriteDeferred || handed || g.state != stable && g.state != empty {
		return nil
	}
	g.write(w)
	return nil
}

// counted tells what is counted or charged of the members and is not so.
func (g *Group) counted() error {
	supported := make(map[string]int)
	for _, m := range g.members {
		if m.bytes != m.size() {
			return fmt.Errorf("member %s is charged %d, not %d", m.ID, m.bytes, m.size())
		}
		if m.Instance != nil && g.static[*m.Instance] != m.ID {
			return fmt.Errorf("member %s is instance %s, which is said to be %q", m.ID, *m.Instance, g.static[*m.Instance])
		}
		for _, p := range m.Protocols {
			supported[p.Name]++
		}
	}
	if !maps.Equal(supported, g.supported) {
		return fmt.Errorf("protocols %v, counted %v", supported, g.supported)
	}
	for instance, id := range g.static {
		if m := g.members[id]; m == nil || m.Instance == nil || *m.Instance != instance {
			return fmt.Errorf("instance %s is said to be %s, who is not a member", instance, id)
		}
	}
	return nil
}

// write writes all that records say of the members.
func (g *Group) write(w io.Writer) {
	fmt.Fprintf(w, "%s generation=%d protocol=%q of %q leader=%q\n", g.state, g.generation, g.protocol, g.protocolType, g.leader)
	if g.protocolType != "" && g.state == empty {
		fmt.Fprintf(w, "since %d\n", g.since)
	}
	for _, m := range g.inOrder() {
		instance := "none"
		if m.Instance != nil {
			instance = strconv.Quote(*m.Instance)
		}
		fmt.Fprintf(w, "%s (%s) of %s at %s, %d, %d: %q %q\n", m.ID, instance, m.ClientID, m.ClientHost,
			m.SessionMS, m.RebalanceMS, m.metadata(g.protocol), m.Assignment)
	}
}
