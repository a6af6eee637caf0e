package validreq

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// classicMember is the sole member of a classic group.
type classicMember struct {
	group, id  string
	generation int32
}

// assignment is an empty consumer assignment, which is opaque to the coordinator.
var assignment = []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 0}

// joinRequest returns the member's request to join or rejoin.
func (m *classicMember) joinRequest() *kmsg.JoinGroupRequest {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version = 3
	r.Group = m.group
	r.MemberID = m.id
	r.ProtocolType = "consumer"

	// The coordinator waits for pending members until the rebalance timeout, which must be less
	// than requestTimeout.
	r.SessionTimeoutMillis = 30_000
	r.RebalanceTimeoutMillis = 5_000
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}}
	return r
}

// subscription is an empty subscription in the consumer protocol encoding.
var subscription = []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 0}

// ensureClassicMember ensures that the client is a member of a stable classic group.
func (c *Client) ensureClassicMember() error {
	if c.classic.id != "" && c.syncGroup() == nil {
		return nil
	}

	c.classic = classicMember{group: c.uniqueName("classic")}
	if err := c.joinGroup(); err != nil {
		return err
	}
	return c.syncGroup()
}

func (c *Client) joinGroup() error {
	resp, err := c.Do(c.classic.joinRequest())
	if err != nil {
		return fmt.Errorf("joining: %w", err)
	}

	r := resp.(*kmsg.JoinGroupResponse)
	c.classic.id = r.MemberID
	c.classic.generation = r.Generation
	return nil
}

func (c *Client) syncGroup() error {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version = 3
	r.Group = c.classic.group
	r.MemberID = c.classic.id
	r.Generation = c.classic.generation
	r.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: r.MemberID, MemberAssignment: assignment}}
	_, err := c.Do(r)
	return err
}

// ensureCommittedOffset returns an empty group with a committed offset.
func (c *Client) ensureCommittedOffset() (group string, err error) {
	if c.offsetsGroup == "" || c.commitOffset() != nil {
		c.offsetsGroup = c.uniqueName("offsets")
		err = c.commitOffset()
	}
	return c.offsetsGroup, err
}

func (c *Client) commitOffset() error {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version = 8
	r.Group = c.offsetsGroup
	r.Generation = -1
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = c.topic
	t.Partitions = []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: -1}}
	r.Topics = append(r.Topics, t)

	_, err := c.Do(r)
	return err
}
