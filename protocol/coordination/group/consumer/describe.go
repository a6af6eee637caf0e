package consumer

import (
	"cmp"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Describe returns the ConsumerGroupDescribe result for id. Assignments include partitions that
// await revocation and omit deleted topics.
func (s *Service) Describe(id string, topicName member.TopicNameLookup) kmsg.ConsumerGroupDescribeResponseGroup {
	out := kmsg.NewConsumerGroupDescribeResponseGroup()
	out.Group, out.AuthorizedOperations = id, math.MinInt32
	out.Members = []kmsg.ConsumerGroupDescribeResponseGroupMember{}

	g := s.lookupGroup(id)
	if g == nil {
		err := protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found.", id)
		if s.manager.Membership(id) != nil {
			err = protocol.Errorf(kerr.GroupIDNotFound, "Group %s is not a consumer group.", id)
		}
		out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		return out
	}

	out.State, out.Epoch, out.AssignmentEpoch, out.AssignorName =
		g.state(), g.Epoch, g.targetEpoch.Epoch, g.preferredAssignor()
	if g.IsEmpty() { // no assignment is pending
		out.AssignmentEpoch = g.Epoch
	}

	for _, m := range g.sortedMembers() {
		described := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		described.MemberID, described.InstanceID, described.RackID, described.MemberEpoch = m.id, m.Instance, m.Rack, m.Epoch
		described.ClientID, described.ClientHost, described.SubscribedTopics, described.SubscribedTopicRegex =
			m.ClientID, m.ClientHost, m.Topics, cmp.Or(m.Regex, new(string))

		owned := member.NewPartitions(append(m.Assigned.All(), m.Revoking.All()...), nil)
		described.Assignment = member.DescribeAssignment(owned, topicName)
		if t := g.targets[m.id]; t != nil {
			described.TargetAssignment = member.DescribeAssignment(t.Partitions, topicName)
		}

		described.MemberType = 1
		if m.Classic != nil {
			described.MemberType = 0
		}
		out.Members = append(out.Members, described)
	}
	return out
}
