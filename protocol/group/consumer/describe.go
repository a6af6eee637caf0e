package consumer

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Describe describes a group as ConsumerGroupDescribe does. Topics that are gone are left
// out of what members have.
func (c *Groups) Describe(id string, named member.TopicNameLookup) kmsg.ConsumerGroupDescribeResponseGroup {
	out := kmsg.NewConsumerGroupDescribeResponseGroup()
	out.Group, out.AuthorizedOperations = id, math.MinInt32
	out.Members = []kmsg.ConsumerGroupDescribeResponseGroupMember{}
	g := c.group(id)
	if g == nil {
		why := protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found.", id)
		if c.all.Membership(id) != nil {
			why = protocol.Errorf(kerr.GroupIDNotFound, "Group %s is not a consumer group.", id)
		}
		out.ErrorCode, out.ErrorMessage = why.Kafka.Code, protocol.Detail(why)
		return out
	}
	out.State, out.Epoch, out.AssignmentEpoch, out.AssignorName = g.state(), g.Epoch, g.targeted.Epoch, g.assignor()
	for _, m := range g.inOrder() {
		d := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		d.MemberID, d.InstanceID, d.RackID, d.MemberEpoch = m.id, m.Instance, m.Rack, m.Epoch
		d.ClientID, d.ClientHost, d.SubscribedTopics, d.SubscribedTopicRegex = m.ClientID, m.ClientHost, m.Topics, m.Regex
		d.Assignment = member.DescribeAssignment(m.Assigned, named)
		if t := g.targets[m.id]; t != nil {
			d.TargetAssignment = member.DescribeAssignment(t.Partitions, named)
		}
		d.MemberType = 1
		if m.Classic != nil {
			d.MemberType = 0
		}
		out.Members = append(out.Members, d)
	}
	return out
}
