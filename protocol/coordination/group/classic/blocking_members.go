package classic

import "github.com/troupe-mq/troupe/protocol/coordination/group/offsets"

// BlockingMembers returns the members that must rejoin before the rebalance can complete.
func (g *Group) BlockingMembers(func(id [16]byte) string) (all []offsets.BlockingMember) {
	if g.state != preparingRebalance || g.inInitialDelay {
		return nil
	}

	for _, m := range g.sortedMembers() {
		if m.pendingJoin == nil {
			all = append(all, offsets.BlockingMember{
				Group: g.ID, Member: m.ID, ClientID: m.ClientID, ClientHost: m.ClientHost, Action: "join again",
				Since: g.stateTime, Deadline: g.joinDeadline,
			})
		}
	}
	return all
}
