package streams

import (
	"fmt"

	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Awaited returns the members that have yet to give up tasks which others are to have.
func (g *group) Awaited(func(id [16]byte) string) (all []offsets.Awaited) {
	for _, m := range g.inOrder() {
		if m.revokeBy == 0 {
			continue
		}
		var names []string
		for _, role := range m.revoking {
			for _, t := range role {
				names = append(names, fmt.Sprintf("task %s_%d", t.of, t.index))
			}
		}
		all = append(all, offsets.Awaited{
			Group: g.ID, Member: m.id, ClientID: m.clientID, ClientHost: m.clientHost, Does: offsets.GiveUp(names),
			Since: m.revokeBy - int64(m.rebalanceMS), Until: m.revokeBy,
		})
	}
	return all
}
