package consumer

import (
	"fmt"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// BlockingMembers returns the members that have yet to give up what others are to have.
func (g *group) BlockingMembers(named func(id [16]byte) string) (all []offsets.BlockingMember) {
	for _, m := range g.inOrder() {
		until := coordination.EarlierDeadline(m.revokeBy, m.joinBy)
		if m.State != member.Unrevoked || until == 0 {
			continue
		}
		var names []string
		for _, p := range m.Revoking.All() {
			if topic := named(p.Topic); topic != "" {
				names = append(names, fmt.Sprintf("%s-%d", topic, p.Index))
			}
		}
		if len(names) > 0 { // nobody waits for a topic that is gone
			all = append(all, offsets.BlockingMember{
				Group: g.ID, Member: m.id, ClientID: m.ClientID, ClientHost: m.ClientHost, Action: offsets.DescribeRevocation(names),
				Since: until - int64(m.RebalanceMS), Deadline: until,
			})
		}
	}
	return all
}
