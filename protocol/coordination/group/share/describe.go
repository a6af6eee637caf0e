package share

import (
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Describe returns the ShareGroupDescribe result for id. Assignments omit deleted topics.
func (s *Service) Describe(id string, topicName member.TopicNameLookup) kmsg.ShareGroupDescribeResponseGroup {
	out := kmsg.NewShareGroupDescribeResponseGroup()
	out.GroupID = id
	out.AuthorizedOperations = math.MinInt32
	out.Assignor = "simple"
	out.Members = []kmsg.ShareGroupDescribeResponseGroupMember{}

	g := s.lookupGroup(id)
	if g == nil {
		err := s.CheckGroupExists(id)
		out.Assignor = ""
		out.ErrorCode = err.Kafka.Code
		out.ErrorMessage = protocol.Detail(err)
		return out
	}

	out.GroupState = g.state()
	out.GroupEpoch = g.Epoch
	out.AssignmentEpoch = g.targetEpoch.Epoch
	if g.IsEmpty() { // no assignment is pending
		out.AssignmentEpoch = g.Epoch
	}

	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		described := kmsg.NewShareGroupDescribeResponseGroupMember()
		described.MemberID = m.id
		described.RackID = m.Rack
		described.MemberEpoch = m.Epoch
		described.ClientID = m.ClientID
		described.ClientHost = m.ClientHost
		described.SubscribedTopicNames = m.Topics
		for _, t := range member.DescribeAssignment(m.Assigned, topicName).TopicPartitions {
			assigned := kmsg.NewShareGroupDescribeResponseGroupMemberAssignmentTopicPartition()
			assigned.TopicID = t.TopicID
			assigned.Topic = t.Topic
			assigned.Partitions = t.Partitions
			described.Assignment.TopicPartitions = append(described.Assignment.TopicPartitions, assigned)
		}
		out.Members = append(out.Members, described)
	}
	return out
}

// CheckGroupExists returns GROUP_ID_NOT_FOUND unless id is a share group.
func (s *Service) CheckGroupExists(id string) *protocol.Error {
	switch {
	case s.lookupGroup(id) != nil:
		return nil
	case s.manager.Membership(id) != nil:
		return protocol.Errorf(kerr.GroupIDNotFound, "Group %s is not a share group.", id)
	}
	return protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found.", id)
}
