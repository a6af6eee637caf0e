package share

import (
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Describe describes a group as ShareGroupDescribe does. Topics that are gone are left out of
// what members have.
func (c *Groups) Describe(id string, named member.TopicNameLookup) kmsg.ShareGroupDescribeResponseGroup {
	out := kmsg.NewShareGroupDescribeResponseGroup()
	out.GroupID, out.AuthorizedOperations, out.Assignor = id, math.MinInt32, "simple"
	out.Members = []kmsg.ShareGroupDescribeResponseGroupMember{}
	g := c.group(id)
	if g == nil {
		err := c.NotShared(id)
		out.Assignor, out.ErrorCode, out.ErrorMessage = "", err.Kafka.Code, protocol.Detail(err)
		return out
	}
	out.GroupState, out.GroupEpoch, out.AssignmentEpoch = g.state(), g.Epoch, g.targeted.Epoch
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m, d := g.members[id], kmsg.NewShareGroupDescribeResponseGroupMember()
		d.MemberID, d.RackID, d.MemberEpoch, d.ClientID, d.ClientHost, d.SubscribedTopicNames = m.id, m.Rack, m.Epoch, m.ClientID, m.ClientHost, m.Topics
		for _, t := range member.DescribeAssignment(m.Assigned, named).TopicPartitions {
			has := kmsg.NewShareGroupDescribeResponseGroupMemberAssignmentTopicPartition()
			has.TopicID, has.Topic, has.Partitions = t.TopicID, t.Topic, t.Partitions
			d.Assignment.TopicPartitions = append(d.Assignment.TopicPartitions, has)
		}
		out.Members = append(out.Members, d)
	}
	return out
}

// NotShared tells why there is no share group of an id, nil if there is one.
func (c *Groups) NotShared(id string) *protocol.Error {
	switch {
	case c.group(id) != nil:
		return nil
	case c.all.Membership(id) != nil:
		return protocol.Errorf(kerr.GroupIDNotFound, "Group %s is not a share group.", id)
	}
	return protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found.", id)
}
