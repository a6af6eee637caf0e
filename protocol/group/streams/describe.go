package streams

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Describe describes a group as StreamsGroupDescribe does.
func (c *Groups) Describe(id string) kmsg.StreamsGroupDescribeResponseGroup {
	out := kmsg.NewStreamsGroupDescribeResponseGroup()
	out.Group, out.AuthorizedOperations = id, math.MinInt32
	out.Members = []kmsg.StreamsGroupDescribeResponseGroupMember{}
	g := c.group(id)
	if g == nil {
		why := protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found.", id)
		if c.all.Membership(id) != nil {
			why = protocol.Errorf(kerr.GroupIDNotFound, "Group %s is not a streams group.", id)
		}
		out.ErrorCode, out.ErrorMessage = why.Kafka.Code, protocol.Detail(why)
		return out
	}
	assignor := "sticky"
	out.State, out.Epoch, out.AssignmentEpoch, out.AssignorName = g.state(), g.epoch, g.targeted.Epoch, &assignor
	out.Topology = g.described()
	for _, m := range g.inOrder() {
		d := kmsg.NewStreamsGroupDescribeResponseGroupMember()
		d.MemberID, d.InstanceID, d.RackID, d.MemberEpoch = m.id, m.instance, m.rack, m.epoch
		d.ClientID, d.ClientHost, d.TopologyEpoch, d.ProcessID = m.clientID, m.clientHost, m.topologyEpoch, m.process
		if m.endpoint != nil {
			d.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: m.endpoint.Host, Port: m.endpoint.Port}
		}
		for _, t := range m.tags {
			d.ClientTags = append(d.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: t.Key, Value: t.Value})
		}
		for _, s := range m.states {
			if s.offset != unsaid {
				d.TaskOffsets = append(d.TaskOffsets, kmsg.TaskOffset{SubtopologyID: s.of, Partition: s.index, Offset: s.offset})
			}
			if s.end != unsaid {
				d.TaskEndOffsets = append(d.TaskEndOffsets, kmsg.TaskOffset{SubtopologyID: s.of, Partition: s.index, Offset: s.end})
			}
		}
		d.Assignment, d.TargetAssignment = m.assigned.assignment(), g.targets[m.id].assignment()
		out.Members = append(out.Members, d)
	}
	return out
}

func (w work) assignment() kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{ActiveTasks: w[active].wire(), StandbyTasks: w[standby].wire(), WarmupTasks: w[warmup].wire()}
}

func (g *group) described() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	out := kmsg.NewStreamsGroupDescribeResponseGroupTopology()
	if g.shape == nil {
		return &out
	}
	out.Epoch = g.shape.Epoch
	for _, s := range g.shape.Subtopologies {
		out.Subtopologies = append(out.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: s.SubtopologyID, SourceTopics: s.SourceTopics, RepartitionSinkTopics: s.RepartitionSinkTopics,
			StateChangelogTopics: s.StateChangelogTopics, RepartitionSourceTopics: s.RepartitionSourceTopics,
		})
	}
	return &out
}
