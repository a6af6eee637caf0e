package classic

import "github.com/troupe-mq/troupe/protocol/group/offsets"

// Awaited returns the members that have yet to join again before the others go on.
func (g *Group) Awaited(func(id [16]byte) string) (all []offsets.Awaited) {
	if g.state != preparing || g.initial {
		return nil
	}
	for _, m := range g.inOrder() {
		if m.join == nil {
			all = append(all, offsets.Awaited{
				Group: g.ID, Member: m.ID, ClientID: m.ClientID, ClientHost: m.ClientHost, Does: "join again",
				Since: g.since, Until: g.joinBy,
			})
		}
	}
	return all
}
