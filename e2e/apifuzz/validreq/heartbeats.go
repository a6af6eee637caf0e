package validreq

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupMember is the only member of a group whose members send heartbeats only.
type groupMember struct {
	group, id string
	epoch     int32
}

// first begins a new member of a new group.
func (h *Client) first(kind string) groupMember {
	group := h.another(kind)
	return groupMember{group: group, id: group + "-member"}
}

// keep sees to it that a member is one: heartbeat says that it is there, and joins with epoch 0.
func (h *Client) keep(m *groupMember, kind string, heartbeat func(m *groupMember) error) error {
	if m.epoch > 0 && heartbeat(m) == nil {
		return nil
	}
	if h.ctx.Err() != nil {
		return h.ctx.Err()
	}
	*m = h.first(kind)
	return heartbeat(m)
}

func (h *Client) consumerMember() error { return h.keep(&h.consumer, "consumer", h.consumes) }

func (h *Client) consumes(m *groupMember) error {
	r := h.consuming(m)
	r.Version = 1
	answer, err := h.Ask(r)
	if err == nil {
		m.epoch = answer.(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
	}
	return err
}

// consuming is a whole heartbeat of a member: what it says when it joins, and may say again.
func (h *Client) consuming(m *groupMember) *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = m.group, m.id, m.epoch, 10_000
	r.SubscribedTopicNames, r.Topics = []string{h.topic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return r
}

func (h *Client) shareMember() error { return h.keep(&h.share, "share", h.shares) }

func (h *Client) shares(m *groupMember) error {
	r := h.sharing(m)
	r.Version = 1
	answer, err := h.Ask(r)
	if err == nil {
		m.epoch = answer.(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch
	}
	return err
}

func (h *Client) sharing(m *groupMember) *kmsg.ShareGroupHeartbeatRequest {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.MemberEpoch, r.SubscribedTopicNames = m.group, m.id, m.epoch, []string{h.topic}
	return r
}

func (h *Client) streamsMember() error { return h.keep(&h.streams, "streams", h.streamsOn) }

func (h *Client) streamsOn(m *groupMember) error {
	r := h.streaming(m)
	r.Version = 1
	answer, err := h.Ask(r)
	if err == nil {
		m.epoch = answer.(*kmsg.StreamsGroupHeartbeatResponse).MemberEpoch
	}
	return err
}

// streaming is a whole heartbeat. The topology is for who joins.
func (h *Client) streaming(m *groupMember) *kmsg.StreamsGroupHeartbeatRequest {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = m.group, m.id, m.epoch, 10_000
	r.ProcessID = kmsg.StringPtr("process")
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if m.epoch == 0 {
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{h.subtopology()}}
	}
	return r
}

func (h *Client) subtopology() kmsg.StreamsGroupHeartbeatRequestTopologySubtopology {
	s := kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
	s.SubtopologyID, s.SourceTopics = "0", []string{h.topic}
	changelog := kmsg.NewTopicInfo()
	changelog.Topic, changelog.ReplicationFactor = h.name("changelog"), 1
	s.StateChangelogTopics = []kmsg.TopicInfo{changelog}
	return s
}

// description has something in each of its lists.
func (h *Client) description() kmsg.TopologyDescription {
	source := kmsg.TopologyDescriptionNode{Name: "source", NodeType: 1, SourceTopics: []string{h.topic}, Successors: []string{"count"}}
	count := kmsg.TopologyDescriptionNode{Name: "count", NodeType: 2, Stores: []string{"counts"}, Successors: []string{"sink"}}
	sink := kmsg.TopologyDescriptionNode{Name: "sink", NodeType: 3, SinkTopic: kmsg.StringPtr(h.topic)}
	return kmsg.TopologyDescription{
		Subtopologies: []kmsg.TopologyDescriptionSubtopology{{SubtopologyID: "0", Nodes: []kmsg.TopologyDescriptionNode{source, count, sink}}},
		GlobalStores:  []kmsg.TopologyDescriptionGlobalStore{{Source: source, Processor: count}},
	}
}

// leave ends a member of a share group, whose group is empty then.
func (h *Client) leaveShare() error {
	m := h.share
	m.epoch = -1
	h.share = groupMember{}
	_, err := h.Ask(h.leavingShare(m))
	return err
}

func (h *Client) leavingShare(m groupMember) *kmsg.ShareGroupHeartbeatRequest {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.Version, r.GroupID, r.MemberID, r.MemberEpoch = 1, m.group, m.id, m.epoch
	return r
}

var errNothing = errors.New("there is nothing to be had")

// acquired has the share member acquire records in a session on this connection, and returns the
// first and the last.
func (h *Client) acquired() (first, last int64, err error) {
	if err := h.beginSharing(); err != nil {
		return 0, 0, err
	}
	for range 10 {
		if err := h.write(); err != nil {
			return 0, 0, err
		}
		h.shareEpoch++
		answer, err := h.Ask(h.taking(h.shareEpoch))
		if err != nil {
			return 0, 0, err
		}
		for _, t := range answer.(*kmsg.ShareFetchResponse).Topics {
			if a := t.Partitions[0].AcquiredRecords; len(a) > 0 {
				return a[0].FirstOffset, a[0].LastOffset, nil
			}
		}
	}
	return 0, 0, errNothing
}

// beginSharing begins a share session for the first partition of the topic.
func (h *Client) beginSharing() error {
	if err := h.shareMember(); err != nil {
		return err
	}
	h.endSharing()
	h.shareEpoch = 0
	r := h.taking(0)
	t := kmsg.NewShareFetchRequestTopic()
	t.TopicID, t.Partitions = h.topicID, []kmsg.ShareFetchRequestTopicPartition{kmsg.NewShareFetchRequestTopicPartition()}
	r.Topics = append(r.Topics, t)
	_, err := h.Ask(r)
	return err
}

// endSharing ends the member's session, if there is one.
func (h *Client) endSharing() {
	r := h.taking(-1)
	r.MaxRecords, r.MaxBytes = 0, 0
	_, _ = h.Once(r) // most often there is none
}

func (h *Client) taking(epoch int32) *kmsg.ShareFetchRequest {
	r := kmsg.NewPtrShareFetchRequest()
	r.Version, r.GroupID, r.MemberID, r.ShareSessionEpoch = 2, &h.share.group, &h.share.id, epoch
	r.MaxWaitMillis, r.MinBytes, r.MaxBytes, r.MaxRecords, r.BatchSize = 50, 1, 1<<20, 100, 100
	return r
}
