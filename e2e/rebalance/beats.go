package rebalance

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rebalanceMS is how long members may take to give something up.
const rebalanceMS = 60_000

// consumer is the protocol of KIP-848.
type consumer struct{}

func (consumer) shares() bool { return false }

func (consumer) ask(m *Member) kmsg.Request {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, m.group.Name, m.id, m.epoch
	if m.epoch == 0 || m.full {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics = rebalanceMS, []string{m.group.topic.Name}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	if m.full && m.epoch > 0 && len(m.has) > 0 {
		r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.group.topic.ID, Partitions: m.has})
	}
	return r
}

func (consumer) read(a kmsg.Response) beat {
	r := a.(*kmsg.ConsumerGroupHeartbeatResponse)
	b := beat{code: r.ErrorCode, epoch: r.MemberEpoch, intervalMS: r.HeartbeatIntervalMillis, tells: r.Assignment != nil}
	if b.tells {
		for _, t := range r.Assignment.Topics {
			b.has = append(b.has, t.Partitions...)
		}
	}
	return b
}

// share is that of KIP-932.
type share struct{}

func (share) shares() bool { return true }

func (share) ask(m *Member) kmsg.Request {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.Version, r.GroupID, r.MemberID, r.MemberEpoch = 1, m.group.Name, m.id, m.epoch
	if m.epoch == 0 || m.full {
		r.SubscribedTopicNames = []string{m.group.topic.Name}
	}
	return r
}

func (share) read(a kmsg.Response) beat {
	r := a.(*kmsg.ShareGroupHeartbeatResponse)
	b := beat{code: r.ErrorCode, epoch: r.MemberEpoch, intervalMS: r.HeartbeatIntervalMillis, tells: r.Assignment != nil}
	if b.tells {
		for _, t := range r.Assignment.TopicPartitions {
			b.has = append(b.has, t.Partitions...)
		}
	}
	return b
}

// streams is that of KIP-1071, of an application with a task for each partition.
type streams struct{}

func (streams) shares() bool { return false }

func (streams) ask(m *Member) kmsg.Request {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, m.group.Name, m.id, m.epoch
	if m.epoch == 0 {
		r.RebalanceTimeoutMillis, r.ProcessID = rebalanceMS, &m.id
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{m.group.topic.Name}},
		}}
	}
	if m.epoch == 0 || m.full {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	}
	if m.full && m.epoch > 0 && len(m.has) > 0 {
		r.ActiveTasks = append(r.ActiveTasks, kmsg.TaskIDs{SubtopologyID: "0", Partitions: m.has})
	}
	return r
}

func (streams) read(a kmsg.Response) beat {
	r := a.(*kmsg.StreamsGroupHeartbeatResponse)
	b := beat{code: r.ErrorCode, epoch: r.MemberEpoch, intervalMS: r.HeartbeatIntervalMillis, tells: r.ActiveTasks != nil}
	for _, t := range r.ActiveTasks {
		b.has = append(b.has, t.Partitions...)
	}
	return b
}
