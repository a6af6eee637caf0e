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
func (c *Client) newMember(kind string) groupMember {
	group := c.uniqueName(kind)
	return groupMember{group: group, id: group + "-member"}
}

// ensureMember confirms m's membership with a heartbeat, or joins a new group with epoch 0.
func (c *Client) ensureMember(m *groupMember, kind string, heartbeat func(m *groupMember) error) error {
	if m.epoch > 0 && heartbeat(m) == nil {
		return nil
	}
	if c.ctx.Err() != nil {
		return c.ctx.Err()
	}

	*m = c.newMember(kind)
	return heartbeat(m)
}

func (c *Client) ensureConsumerMember() error {
	return c.ensureMember(&c.consumer, "consumer", c.sendConsumerHeartbeat)
}

func (c *Client) sendConsumerHeartbeat(m *groupMember) error {
	r := c.consumerHeartbeatRequest(m)
	r.Version = 1
	resp, err := c.Do(r)
	if err == nil {
		m.epoch = resp.(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
	}
	return err
}

// consumerHeartbeatRequest returns a full heartbeat, which is valid both for joining and
// afterwards.
func (c *Client) consumerHeartbeatRequest(m *groupMember) *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group = m.group
	r.MemberID = m.id
	r.MemberEpoch = m.epoch
	r.RebalanceTimeoutMillis = 10_000
	r.SubscribedTopicNames = []string{c.topic}
	r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return r
}

func (c *Client) ensureShareMember() error {
	return c.ensureMember(&c.share, "share", c.sendShareHeartbeat)
}

func (c *Client) sendShareHeartbeat(m *groupMember) error {
	r := c.shareHeartbeatRequest(m)
	r.Version = 1
	resp, err := c.Do(r)
	if err == nil {
		m.epoch = resp.(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch
	}
	return err
}

func (c *Client) shareHeartbeatRequest(m *groupMember) *kmsg.ShareGroupHeartbeatRequest {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.GroupID = m.group
	r.MemberID = m.id
	r.MemberEpoch = m.epoch
	r.SubscribedTopicNames = []string{c.topic}
	return r
}

func (c *Client) ensureStreamsMember() error {
	return c.ensureMember(&c.streams, "streams", c.sendStreamsHeartbeat)
}

func (c *Client) sendStreamsHeartbeat(m *groupMember) error {
	r := c.streamsHeartbeatRequest(m)
	r.Version = 1
	resp, err := c.Do(r)
	if err == nil {
		m.epoch = resp.(*kmsg.StreamsGroupHeartbeatResponse).MemberEpoch
	}
	return err
}

// streamsHeartbeatRequest returns a full heartbeat. Only a joining member includes the topology.
func (c *Client) streamsHeartbeatRequest(m *groupMember) *kmsg.StreamsGroupHeartbeatRequest {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group = m.group
	r.MemberID = m.id
	r.MemberEpoch = m.epoch
	r.RebalanceTimeoutMillis = 10_000
	r.ProcessID = kmsg.StringPtr("process")
	r.ActiveTasks = []kmsg.TaskIDs{}
	r.StandbyTasks = []kmsg.TaskIDs{}
	r.WarmupTasks = []kmsg.TaskIDs{}

	if m.epoch == 0 {
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{c.subtopology()},
		}
	}
	return r
}

func (c *Client) subtopology() kmsg.StreamsGroupHeartbeatRequestTopologySubtopology {
	s := kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
	s.SubtopologyID = "0"
	s.SourceTopics = []string{c.topic}
	changelog := kmsg.NewTopicInfo()
	changelog.Topic = c.resourceName("changelog")
	changelog.ReplicationFactor = 1
	s.StateChangelogTopics = []kmsg.TopicInfo{changelog}
	return s
}

// topologyDescription returns a description in which every list is populated.
func (c *Client) topologyDescription() kmsg.TopologyDescription {
	source := kmsg.TopologyDescriptionNode{
		Name:         "source",
		NodeType:     1,
		SourceTopics: []string{c.topic},
		Successors:   []string{"count"},
	}
	count := kmsg.TopologyDescriptionNode{
		Name: "count", NodeType: 2, Stores: []string{"counts"}, Successors: []string{"sink"},
	}
	sink := kmsg.TopologyDescriptionNode{Name: "sink", NodeType: 3, SinkTopic: kmsg.StringPtr(c.topic)}
	return kmsg.TopologyDescription{
		Subtopologies: []kmsg.TopologyDescriptionSubtopology{
			{SubtopologyID: "0", Nodes: []kmsg.TopologyDescriptionNode{source, count, sink}},
		},
		GlobalStores: []kmsg.TopologyDescriptionGlobalStore{{Source: source, Processor: count}},
	}
}

// leaveShare removes the share group's only member.
func (c *Client) leaveShare() error {
	m := c.share
	m.epoch = -1
	c.share = groupMember{}
	_, err := c.Do(c.shareLeaveRequest(m))
	return err
}

func (c *Client) shareLeaveRequest(m groupMember) *kmsg.ShareGroupHeartbeatRequest {
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.Version = 1
	r.GroupID = m.group
	r.MemberID = m.id
	r.MemberEpoch = m.epoch
	return r
}

var errNoRecordsAcquired = errors.New("share fetch acquired no records")

// acquireRecords acquires records in a new share session on this connection and returns the
// inclusive offset range.
func (c *Client) acquireRecords() (first, last int64, err error) {
	if err := c.openShareSession(); err != nil {
		return 0, 0, err
	}

	for range 10 {
		if err := c.produceBatch(); err != nil {
			return 0, 0, err
		}

		c.shareEpoch++
		resp, err := c.Do(c.shareFetchRequest(c.shareEpoch))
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
func (c *Client) openShareSession() error {
	if err := c.ensureShareMember(); err != nil {
		return err
	}

	c.closeShareSession()
	c.shareEpoch = 0

	r := c.shareFetchRequest(0)
	t := kmsg.NewShareFetchRequestTopic()
	t.TopicID = c.topicID
	t.Partitions = []kmsg.ShareFetchRequestTopicPartition{kmsg.NewShareFetchRequestTopicPartition()}
	r.Topics = append(r.Topics, t)

	_, err := c.Do(r)
	return err
}

// closeShareSession closes the member's session, if any.
func (c *Client) closeShareSession() {
	r := c.shareFetchRequest(-1)
	r.MaxRecords = 0
	r.MaxBytes = 0
	_, _ = c.DoOnce(r) // Usually no session exists.
}

func (c *Client) shareFetchRequest(epoch int32) *kmsg.ShareFetchRequest {
	r := kmsg.NewPtrShareFetchRequest()
	r.Version = 2
	r.GroupID = &c.share.group
	r.MemberID = &c.share.id
	r.ShareSessionEpoch = epoch
	r.MaxWaitMillis = 50
	r.MinBytes = 1
	r.MaxBytes = 1 << 20
	r.MaxRecords = 100
	r.BatchSize = 100
	return r
}
