package classic

import "github.com/troupe-mq/troupe/protocol/group/offsets"

// BlockingMembers returns the members that have yet to join again before the others go on.
func (g *Group) BlockingMembers(func(id [16]byte) string) (all []offsets.BlockingMember) {
	if g.state != preparing || g.initial {
		return nil
	}
	for _, m := range g.inOrder() {
		if m.join == nil {
			all = append(all, offsets.BlockingMember{
				Group: g.ID, Member: m.ID, ClientID: m.ClientID, ClientHost: m.ClientHost, Action: "join again",
				Since: g.since, Deadline: g.joinBy,
			})
		}
	}
	return all
}
