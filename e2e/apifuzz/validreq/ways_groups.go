package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// waysOfGroups are those of members and of who looks after them.
var waysOfGroups = map[kmsg.Key][]Way{
	kmsg.JoinGroup: {
		by("", func(h *Client, r *kmsg.JoinGroupRequest) error {
			err := h.member()
			version := r.Version
			*r = *h.classic.joining()
			r.Version = version
			return err
		}),
	},
	kmsg.SyncGroup: {
		by("", func(h *Client, r *kmsg.SyncGroupRequest) error {
			err := h.rejoined()
			r.Group, r.MemberID, r.Generation = h.classic.group, h.classic.id, h.classic.generation
			r.ProtocolType, r.Protocol = kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
			r.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: r.MemberID, MemberAssignment: assignment}}
			return err
		}),
	},
	kmsg.Heartbeat: {
		by("", func(h *Client, r *kmsg.HeartbeatRequest) error {
			err := h.member()
			r.Group, r.MemberID, r.Generation = h.classic.group, h.classic.id, h.classic.generation
			return err
		}),
	},
	kmsg.LeaveGroup: {
		by("", func(h *Client, r *kmsg.LeaveGroupRequest) error {
			err := h.member()
			r.Group, r.MemberID, r.Members[0].MemberID = h.classic.group, h.classic.id, h.classic.id
			return err
		}),
	},
	kmsg.DescribeGroups: {
		by("", func(h *Client, r *kmsg.DescribeGroupsRequest) error {
			err := h.member()
			r.Groups[0] = h.classic.group
			return err
		}),
	},
	kmsg.ListGroups: {
		by("", func(_ *Client, r *kmsg.ListGroupsRequest) error {
			r.StatesFilter, r.TypesFilter = []string{"Stable"}, []string{"classic"}
			return nil
		}),
	},
	kmsg.OffsetCommit: {
		by("", func(h *Client, r *kmsg.OffsetCommitRequest) (err error) {
			r.Group, err = h.committed()
			r.Generation, r.MemberID = -1, ""
			return err
		}),
		by("as a member", func(h *Client, r *kmsg.OffsetCommitRequest) error {
			err := h.member()
			r.Group, r.MemberID, r.Generation = h.classic.group, h.classic.id, h.classic.generation
			return err
		}),
		by("as a consumer", func(h *Client, r *kmsg.OffsetCommitRequest) error {
			err := h.consumerMember()
			r.Group, r.MemberID, r.Generation = h.consumer.group, h.consumer.id, h.consumer.epoch
			return err
		}).since(9),
	},
	kmsg.OffsetFetch: {
		by("", func(h *Client, r *kmsg.OffsetFetchRequest) error {
			group, err := h.committed()
			r.Group, r.Groups[0].Group, r.Groups[0].MemberID, r.Groups[0].MemberEpoch = group, group, nil, -1
			return err
		}),
		by("as a consumer", func(h *Client, r *kmsg.OffsetFetchRequest) error {
			err := h.consumerMember()
			r.Groups[0].Group, r.Groups[0].MemberID, r.Groups[0].MemberEpoch = h.consumer.group, &h.consumer.id, h.consumer.epoch
			return err
		}).since(9),
	},
	kmsg.OffsetDelete: {
		by("", func(h *Client, r *kmsg.OffsetDeleteRequest) (err error) {
			r.Group, err = h.committed()
			return err
		}),
	},
	kmsg.DeleteGroups: {
		by("", func(h *Client, r *kmsg.DeleteGroupsRequest) (err error) {
			r.Groups[0], err = h.committed()
			return err
		}),
	},
	kmsg.ConsumerGroupHeartbeat: {
		by("joins", func(h *Client, r *kmsg.ConsumerGroupHeartbeatRequest) error {
			m, version := h.first("consumer"), r.Version
			*r = *h.consuming(&m)
			r.Version = version
			return nil
		}),
		by("stays", func(h *Client, r *kmsg.ConsumerGroupHeartbeatRequest) error {
			err := h.consumerMember()
			version := r.Version
			*r = *h.consuming(&h.consumer)
			r.Version = version
			return err
		}),
	},
	kmsg.ConsumerGroupDescribe: {
		by("", func(h *Client, r *kmsg.ConsumerGroupDescribeRequest) error {
			err := h.consumerMember()
			r.Groups[0] = h.consumer.group
			return err
		}),
	},
	kmsg.StreamsGroupHeartbeat: {
		by("joins", func(h *Client, r *kmsg.StreamsGroupHeartbeatRequest) error {
			m, version := h.first("streams"), r.Version
			*r = *h.streaming(&m)
			r.Version = version
			return nil
		}),
		by("stays", func(h *Client, r *kmsg.StreamsGroupHeartbeatRequest) error {
			err := h.streamsMember()
			version := r.Version
			*r = *h.streaming(&h.streams)
			r.Version = version
			return err
		}),
	},
	kmsg.StreamsGroupDescribe: {
		by("", func(h *Client, r *kmsg.StreamsGroupDescribeRequest) error {
			err := h.streamsMember()
			r.Groups[0] = h.streams.group
			return err
		}),
	},
	kmsg.StreamsGroupTopologyDescriptionUpdate: {
		by("", func(h *Client, r *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) error {
			h.streams = groupMember{} // a group takes one description
			err := h.streamsMember()
			r.Group, r.MemberID, r.TopologyEpoch = h.streams.group, h.streams.id, 0
			r.TopologyDescription = h.description()
			return err
		}),
	},
}

// rejoined has the member join again, so that its group waits for what its leader assigns.
func (h *Client) rejoined() error {
	if err := h.member(); err != nil {
		return err
	}
	return h.join()
}
