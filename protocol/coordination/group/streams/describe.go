package streams

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Describe returns the StreamsGroupDescribe result for id.
func (svc *Service) Describe(id string) kmsg.StreamsGroupDescribeResponseGroup {
	out := kmsg.NewStreamsGroupDescribeResponseGroup()
	out.Group = id
	out.AuthorizedOperations = math.MinInt32
	out.Members = []kmsg.StreamsGroupDescribeResponseGroupMember{}

	g := svc.lookupGroup(id)
	if g == nil {
		err := protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found.", id)
		if svc.manager.Membership(id) != nil {
			err = protocol.Errorf(kerr.GroupIDNotFound, "Group %s is not a streams group.", id)
		}
		out.ErrorCode = err.Kafka.Code
		out.ErrorMessage = protocol.Detail(err)
		return out
	}

	assignor := "sticky"
	out.State = g.state()
	out.Epoch = g.epoch
	out.AssignmentEpoch = g.targetEpoch.Epoch
	out.AssignorName = &assignor
	if g.IsEmpty() { // no assignment is pending
		out.AssignmentEpoch = g.epoch
	}
	out.Topology = g.describeTopology()

	for _, m := range g.sortedMembers() {
		described := kmsg.NewStreamsGroupDescribeResponseGroupMember()
		described.MemberID = m.id
		described.InstanceID = m.instance
		described.RackID = m.rack
		described.MemberEpoch = m.epoch
		described.ClientID = m.clientID
		described.ClientHost = m.clientHost
		described.TopologyEpoch = m.topologyEpoch
		described.ProcessID = m.process
		if m.endpoint != nil {
			described.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{
				Host: m.endpoint.Host, Port: m.endpoint.Port,
			}
		}

		for _, t := range m.tags {
			described.ClientTags = append(described.ClientTags,
				kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: t.Key, Value: t.Value})
		}

		for _, s := range m.taskOffsets {
			if s.offset != unknownOffset {
				described.TaskOffsets = append(described.TaskOffsets, kmsg.TaskOffset{
					SubtopologyID: s.subtopology, Partition: s.index, Offset: s.offset,
				})
			}
			if s.end != unknownOffset {
				described.TaskEndOffsets = append(described.TaskEndOffsets, kmsg.TaskOffset{
					SubtopologyID: s.subtopology, Partition: s.index, Offset: s.end,
				})
			}
		}

		described.Assignment = m.assigned.toStreamsAssignment()
		described.TargetAssignment = g.targets[m.id].toStreamsAssignment()
		out.Members = append(out.Members, described)
	}
	return out
}

func (r tasksByRole) toStreamsAssignment() kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{
		ActiveTasks:  r[active].toTaskIDs(),
		StandbyTasks: r[standby].toTaskIDs(),
		WarmupTasks:  r[warmup].toTaskIDs(),
	}
}

func (g *group) describeTopology() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	out := kmsg.NewStreamsGroupDescribeResponseGroupTopology()
	if g.topology == nil {
		return &out
	}

	out.Epoch = g.topology.Epoch
	for _, s := range g.topology.Subtopologies {
		out.Subtopologies = append(out.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID:           s.SubtopologyID,
			SourceTopics:            s.SourceTopics,
			RepartitionSinkTopics:   s.RepartitionSinkTopics,
			StateChangelogTopics:    s.StateChangelogTopics,
			RepartitionSourceTopics: s.RepartitionSourceTopics,
		})
	}
	return &out
}
