package validreq

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupMember is the sole member of a consumer, share or streams group.
type groupMember struct {
	group, id string
	epoch     int32
}

// newMember returns a member of a new group. It has not joined yet.
func (h *Client) newMember(kind string) groupMember {
	group := h.uniqueName(kind)
	return groupMember{group: group, id: group + "-member"}
}

// ensureMember confirms m's membership with a heartbeat, or joins a new group with epoch 0.
func (h *Client) ensureMember(m *groupMember, kind string, heartbeat func(m *groupMember) error) error {
	if m.epoch > 0 && heartbeat(m) == nil {
		return nil
	}
	if h.ctx.Err() != nil {
		return h.ctx.Err()
	}
	*m = h.newMember(kind)
	return heartbeat(m)
}

func (h *Client) ensureConsumerMember() error {
	return h.ensureMember(&h.consumer, "consumer", h.sendConsumerHeartbeat)
}

func (h *Client) sendConsumerHeartbeat(m *groupMember) error {
	r := h.consumerHeartbeatRequest(m)
	r.Version = 1
	resp, err := h.Do(r)
	if err == nil {
		m.epoch = resp.(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
	}
	return err
}

// consumerHeartbeatRequest returns a full heartbeat, which is valid both for joining and
// afterwards.
func (h *Client) consumerHeartbeatRequest(m *groupMember) *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = m.group, m.id, m.epoch, 10_000
	r.SubscribedTopicNames, r.Topics = []string{h.topic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return r
}

func (h *Client) ensureShareMember() error {
	return h.ensureMember(&h.share, "share", h.sendShareHeartbeat)
}

func (h *Client) sendShareHeartbeat(m *groupMember) error {
	r := h.shareHeartbeatRequest(m)
	r.Version = 1
	resp, err := h.Do(r)
	if err == nil {
		m.epoch = resp.(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch
	}
	return err
}

func (h *Client) shareHeartbeatRequest(m *groupMember) *kmsg.ShareGroupHeartbeatRequest {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.MemberEpoch, r.SubscribedTopicNames = m.group, m.id, m.epoch, []string{h.topic}
	return r
}

func (h *Client) ensureStreamsMember() error {
	return h.ensureMember(&h.streams, "streams", h.sendStreamsHeartbeat)
}

func (h *Client) sendStreamsHeartbeat(m *groupMember) error {
	r := h.streamsHeartbeatRequest(m)
	r.Version = 1
	resp, err := h.Do(r)
	if err == nil {
		m.epoch = resp.(*kmsg.StreamsGroupHeartbeatResponse).MemberEpoch
	}
	return err
}

// streamsHeartbeatRequest returns a full heartbeat. Only a joining member includes the topology.
func (h *Client) streamsHeartbeatRequest(m *groupMember) *kmsg.StreamsGroupHeartbeatRequest {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = m.group, m.id, m.epoch, 10_000
	r.ProcessID = kmsg.StringPtr("process")
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if m.epoch == 0 {
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{h.subtopology()},
		}
	}
	return r
}

func (h *Client) subtopology() kmsg.StreamsGroupHeartbeatRequestTopologySubtopology {
	s := kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
	s.SubtopologyID, s.SourceTopics = "0", []string{h.topic}
	changelog := kmsg.NewTopicInfo()
	changelog.Topic, changelog.ReplicationFactor = h.resourceName("changelog"), 1
	s.StateChangelogTopics = []kmsg.TopicInfo{changelog}
	return s
}

// topologyDescription returns a description in which every list is populated.
func (h *Client) topologyDescription() kmsg.TopologyDescription {
	source := kmsg.TopologyDescriptionNode{
		Name:         "source",
		NodeType:     1,
		SourceTopics: []string{h.topic},
		Successors:   []string{"count"},
	}
	count := kmsg.TopologyDescriptionNode{
		Name: "count", NodeType: 2, Stores: []string{"counts"}, Successors: []string{"sink"},
	}
	sink := kmsg.TopologyDescriptionNode{Name: "sink", NodeType: 3, SinkTopic: kmsg.StringPtr(h.topic)}
	return kmsg.TopologyDescription{
		Subtopologies: []kmsg.TopologyDescriptionSubtopology{
			{SubtopologyID: "0", Nodes: []kmsg.TopologyDescriptionNode{source, count, sink}},
		},
		GlobalStores: []kmsg.TopologyDescriptionGlobalStore{{Source: source, Processor: count}},
	}
}

// leaveShare removes the share group's only member.
func (h *Client) leaveShare() error {
	m := h.share
	m.epoch = -1
	h.share = groupMember{}
	_, err := h.Do(h.shareLeaveRequest(m))
	return err
}

func (h *Client) shareLeaveRequest(m groupMember) *kmsg.ShareGroupHeartbeatRequest {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.Version, r.GroupID, r.MemberID, r.MemberEpoch = 1, m.group, m.id, m.epoch
	return r
}

var errNoRecordsAcquired = errors.New("share fetch acquired no records")

// acquireRecords acquires records in a new share session on this connection and returns the
// inclusive offset range.
func (h *Client) acquireRecords() (first, last int64, err error) {
	if err := h.openShareSession(); err != nil {
		return 0, 0, err
	}
	for range 10 {
		if err := h.produceBatch(); err != nil {
			return 0, 0, err
		}
		h.shareEpoch++
		resp, err := h.Do(h.shareFetchRequest(h.shareEpoch))
		if err != nil {
			return 0, 0, err
		}
		for _, t := range resp.(*kmsg.ShareFetchResponse).Topics {
			if a := t.Partitions[0].AcquiredRecords; len(a) > 0 {
				return a[0].FirstOffset, a[0].LastOffset, nil
			}
		}
	}
	return 0, 0, errNoRecordsAcquired
}

// openShareSession opens a share session for partition 0 of the client's topic.
func (h *Client) openShareSession() error {
	if err := h.ensureShareMember(); err != nil {
		return err
	}
	h.closeShareSession()
	h.shareEpoch = 0
	r := h.shareFetchRequest(0)
	t := kmsg.NewShareFetchRequestTopic()
	t.TopicID, t.Partitions =
		h.topicID, []kmsg.ShareFetchRequestTopicPartition{kmsg.NewShareFetchRequestTopicPartition()}
	r.Topics = append(r.Topics, t)
	_, err := h.Do(r)
	return err
}

// closeShareSession closes the member's session, if any.
func (h *Client) closeShareSession() {
	r := h.shareFetchRequest(-1)
	r.MaxRecords, r.MaxBytes = 0, 0
	_, _ = h.DoOnce(r) // Usually no session exists.
}

func (h *Client) shareFetchRequest(epoch int32) *kmsg.ShareFetchRequest {
	r := kmsg.NewPtrShareFetchRequest()
	r.Version, r.GroupID, r.MemberID, r.ShareSessionEpoch = 2, &h.share.group, &h.share.id, epoch
	r.MaxWaitMillis, r.MinBytes, r.MaxBytes, r.MaxRecords, r.BatchSize = 50, 1, 1<<20, 100, 100
	return r
}
