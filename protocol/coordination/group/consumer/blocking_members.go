package consumer

import (
	"fmt"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// BlockingMembers returns the members with unacknowledged partition revocations.
func (g *group) BlockingMembers(topicName func(id [16]byte) string) (all []offsets.BlockingMember) {
	for _, m := range g.sortedMembers() {
		deadline := coordination.EarlierDeadline(m.RevokeDeadline, m.JoinDeadline)
		if m.State != member.Unrevoked || deadline == 0 {
			continue
		}

		var names []string
		for _, p := range m.Revoking.All() {
			if topic := topicName(p.Topic); topic != "" {
				names = append(names, fmt.Sprintf("%s-%d", topic, p.Index))
			}
		}

		if len(names) > 0 { // deleted topics do not block other members
			all = append(all, offsets.BlockingMember{
				Group:      g.ID,
				Member:     m.id,
				ClientID:   m.ClientID,
				ClientHost: m.ClientHost,
				Action:     offsets.DescribeRevocation(names),
				Since:      deadline - int64(m.RebalanceMS),
				Deadline:   deadline,
			})
		}
	}
	return all
}
