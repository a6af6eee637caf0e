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
	out.Group = id
	out.AuthorizedOperations = math.MinInt32
	out.Members = []kmsg.ConsumerGroupDescribeResponseGroupMember{}

	g := s.lookupGroup(id)
	if g == nil {
		err := protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found.", id)
		if s.manager.Membership(id) != nil {
			err = protocol.Errorf(kerr.GroupIDNotFound, "Group %s is not a consumer group.", id)
		}
		out.ErrorCode = err.Kafka.Code
		out.ErrorMessage = protocol.Detail(err)
		return out
	}

	out.State = g.state()
	out.Epoch = g.Epoch
	out.AssignmentEpoch = g.targetEpoch.Epoch
	out.AssignorName = g.preferredAssignor()
	if g.IsEmpty() { // no assignment is pending
		out.AssignmentEpoch = g.Epoch
	}

	for _, m := range g.sortedMembers() {
		described := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		described.MemberID = m.id
		described.InstanceID = m.Instance
		described.RackID = m.Rack
		described.MemberEpoch = m.Epoch
		described.ClientID = m.ClientID
		described.ClientHost = m.ClientHost
		described.SubscribedTopics = m.Topics
		described.SubscribedTopicRegex = cmp.Or(m.Regex, new(string))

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
