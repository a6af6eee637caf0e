package validreq

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// classicMember is the only member of a group of the classic protocol.
type classicMember struct {
	group, id  string
	generation int32
}

// assignment is what a leader of a classic group may give: none of the protocol's business.
var assignment = []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 0}

// joining is the request by which the member joins, and joins again.
func (m *classicMember) joining() *kmsg.JoinGroupRequest {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version, r.Group, r.MemberID, r.ProtocolType = 3, m.group, m.id, "consumer"
	// whoever was given an id and does not join is waited for so long: less than an answer may take
	r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = 30_000, 5_000
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}}
	return r
}

// subscription is that of a consumer to no topic, as the clients' protocol has it.
var subscription = []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 0}

// member sees to it that the client's member is one, in a group that is at rest.
func (h *Client) member() error {
	if h.classic.id != "" && h.sync() == nil {
		return nil
	}
	h.classic = classicMember{group: h.another("classic")}
	if err := h.join(); err != nil {
		return err
	}
	return h.sync()
}

func (h *Client) join() error {
	answer, err := h.Ask(h.classic.joining())
	if err != nil {
		return fmt.Errorf("joining: %w", err)
	}
	r := answer.(*kmsg.JoinGroupResponse)
	h.classic.id, h.classic.generation = r.MemberID, r.Generation
	return nil
}

func (h *Client) sync() error {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version, r.Group, r.MemberID, r.Generation = 3, h.classic.group, h.classic.id, h.classic.generation
	r.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: r.MemberID, MemberAssignment: assignment}}
	_, err := h.Ask(r)
	return err
}

// committed sees to it that a group without members has committed an offset.
func (h *Client) committed() (group string, err error) {
	if h.offsets == "" || h.commit() != nil {
		h.offsets = h.another("offsets")
		err = h.commit()
	}
	return h.offsets, err
}

func (h *Client) commit() error {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.Generation = 8, h.offsets, -1
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic, t.Partitions = h.topic, []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: -1}}
	r.Topics = append(r.Topics, t)
	_, err := h.Ask(r)
	return err
}
