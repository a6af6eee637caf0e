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
	r.Version = 1
	r.Group = m.group.Name
	r.MemberID = m.id
	r.MemberEpoch = m.epoch

	if m.epoch == 0 || m.sendFull {
		r.RebalanceTimeoutMillis = rebalanceTimeoutMS
		r.SubscribedTopicNames = []string{m.group.topic.Name}
		// A null list would mean "unchanged", and a joining member must send an empty list.
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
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
	result := heartbeatResult{
		code:          r.ErrorCode,
		epoch:         r.MemberEpoch,
		intervalMS:    r.HeartbeatIntervalMillis,
		hasAssignment: r.Assignment != nil,
	}

	if result.hasAssignment {
		for _, t := range r.Assignment.Topics {
			result.assignment = append(result.assignment, t.Partitions...)
		}
	}
	return result
}

// share implements the share group protocol (KIP-932).
type share struct{}

func (share) sharesPartitions() bool { return true }

func (share) nextRequest(m *Member) kmsg.Request {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.Version = 1
	r.GroupID = m.group.Name
	r.MemberID = m.id
	r.MemberEpoch = m.epoch

	if m.epoch == 0 || m.sendFull {
		r.SubscribedTopicNames = []string{m.group.topic.Name}
	}
	return r
}

func (share) parseResponse(a kmsg.Response) heartbeatResult {
	r := a.(*kmsg.ShareGroupHeartbeatResponse)
	result := heartbeatResult{
		code:          r.ErrorCode,
		epoch:         r.MemberEpoch,
		intervalMS:    r.HeartbeatIntervalMillis,
		hasAssignment: r.Assignment != nil,
	}

	if result.hasAssignment {
		for _, t := range r.Assignment.TopicPartitions {
			result.assignment = append(result.assignment, t.Partitions...)
		}
	}
	return result
}

// streams implements the streams group protocol (KIP-1071) with one task per partition.
type streams struct{}

func (streams) sharesPartitions() bool { return false }

func (streams) nextRequest(m *Member) kmsg.Request {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Version = 1
	r.Group = m.group.Name
	r.MemberID = m.id
	r.MemberEpoch = m.epoch

	if m.epoch == 0 {
		r.RebalanceTimeoutMillis = rebalanceTimeoutMS
		r.ProcessID = &m.id
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{m.group.topic.Name}},
			},
		}
	}

	if m.epoch == 0 || m.sendFull {
		r.ActiveTasks = []kmsg.TaskIDs{}
		r.StandbyTasks = []kmsg.TaskIDs{}
		r.WarmupTasks = []kmsg.TaskIDs{}
	}
	if m.sendFull && m.epoch > 0 && len(m.assignment) > 0 {
		r.ActiveTasks = append(r.ActiveTasks, kmsg.TaskIDs{SubtopologyID: "0", Partitions: m.assignment})
	}
	return r
}

func (streams) parseResponse(a kmsg.Response) heartbeatResult {
	r := a.(*kmsg.StreamsGroupHeartbeatResponse)
	result := heartbeatResult{
		code:          r.ErrorCode,
		epoch:         r.MemberEpoch,
		intervalMS:    r.HeartbeatIntervalMillis,
		hasAssignment: r.ActiveTasks != nil,
	}

	for _, t := range r.ActiveTasks {
		result.assignment = append(result.assignment, t.Partitions...)
	}
	return result
}
