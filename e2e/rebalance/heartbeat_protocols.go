package rebalance

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rebalanceTimeoutMS is the time allowed for a member to revoke partitions.
const rebalanceTimeoutMS = 60_000

// consumer implements the consumer group protocol (KIP-848).
type consumer struct{}

func (consumer) sharesPartitions() bool { return false }

func (consumer) nextRequest(m *Member) kmsg.Request {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, m.group.Name, m.id, m.epoch

	if m.epoch == 0 || m.sendFull {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics =
			rebalanceTimeoutMS, []string{m.group.topic.Name}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}

	if m.sendFull && m.epoch > 0 && len(m.assignment) > 0 {
		r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{
			TopicID: m.group.topic.ID, Partitions: m.assignment,
		})
	}
	return r
}

func (consumer) parseResponse(a kmsg.Response) heartbeatResult {
	r := a.(*kmsg.ConsumerGroupHeartbeatResponse)
	b := heartbeatResult{
		code:          r.ErrorCode,
		epoch:         r.MemberEpoch,
		intervalMS:    r.HeartbeatIntervalMillis,
		hasAssignment: r.Assignment != nil,
	}

	if b.hasAssignment {
		for _, t := range r.Assignment.Topics {
			b.assignment = append(b.assignment, t.Partitions...)
		}
	}
	return b
}

// share implements the share group protocol (KIP-932).
type share struct{}

func (share) sharesPartitions() bool { return true }

func (share) nextRequest(m *Member) kmsg.Request {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.Version, r.GroupID, r.MemberID, r.MemberEpoch = 1, m.group.Name, m.id, m.epoch

	if m.epoch == 0 || m.sendFull {
		r.SubscribedTopicNames = []string{m.group.topic.Name}
	}
	return r
}

func (share) parseResponse(a kmsg.Response) heartbeatResult {
	r := a.(*kmsg.ShareGroupHeartbeatResponse)
	b := heartbeatResult{
		code:          r.ErrorCode,
		epoch:         r.MemberEpoch,
		intervalMS:    r.HeartbeatIntervalMillis,
		hasAssignment: r.Assignment != nil,
	}

	if b.hasAssignment {
		for _, t := range r.Assignment.TopicPartitions {
			b.assignment = append(b.assignment, t.Partitions...)
		}
	}
	return b
}

// streams implements the streams group protocol (KIP-1071) with one task per partition.
type streams struct{}

func (streams) sharesPartitions() bool { return false }

func (streams) nextRequest(m *Member) kmsg.Request {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, m.group.Name, m.id, m.epoch

	if m.epoch == 0 {
		r.RebalanceTimeoutMillis, r.ProcessID = rebalanceTimeoutMS, &m.id
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{m.group.topic.Name}},
			},
		}
	}

	if m.epoch == 0 || m.sendFull {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	}
	if m.sendFull && m.epoch > 0 && len(m.assignment) > 0 {
		r.ActiveTasks = append(r.ActiveTasks, kmsg.TaskIDs{SubtopologyID: "0", Partitions: m.assignment})
	}
	return r
}

func (streams) parseResponse(a kmsg.Response) heartbeatResult {
	r := a.(*kmsg.StreamsGroupHeartbeatResponse)
	b := heartbeatResult{
		code:          r.ErrorCode,
		epoch:         r.MemberEpoch,
		intervalMS:    r.HeartbeatIntervalMillis,
		hasAssignment: r.ActiveTasks != nil,
	}

	for _, t := range r.ActiveTasks {
		b.assignment = append(b.assignment, t.Partitions...)
	}
	return b
}
