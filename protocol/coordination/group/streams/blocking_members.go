package streams

import (
	"fmt"

	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// BlockingMembers returns the members with unacknowledged task revocations.
func (g *group) BlockingMembers(func(id [16]byte) string) (all []offsets.BlockingMember) {
	for _, m := range g.sortedMembers() {
		if m.RevokeDeadline == 0 {
			continue
		}

		var names []string
		for _, role := range m.revoking {
			for _, t := range role {
				names = append(names, fmt.Sprintf("task %s_%d", t.subtopology, t.index))
			}
		}

		all = append(all, offsets.BlockingMember{
			Group:      g.ID,
			Member:     m.id,
			ClientID:   m.clientID,
			ClientHost: m.clientHost,
			Action:     offsets.DescribeRevocation(names),
			Since:      m.RevokeDeadline - int64(m.rebalanceMS),
			Deadline:   m.RevokeDeadline,
		})
	}
	return all
}
