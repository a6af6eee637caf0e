package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// groupVariants covers the group membership and administration APIs.
var groupVariants = map[kmsg.Key][]Variant{
	kmsg.JoinGroup: {
		newVariant("", func(h *Client, r *kmsg.JoinGroupRequest) error {
			err := h.ensureClassicMember()
			version := r.Version
			*r = *h.classic.joinRequest()
			r.Version = version
			return err
		}),
	},
	kmsg.SyncGroup: {
		newVariant("", func(h *Client, r *kmsg.SyncGroupRequest) error {
			err := h.rejoinGroup()
			r.Group = h.classic.group
			r.MemberID = h.classic.id
			r.Generation = h.classic.generation
			r.ProtocolType = kmsg.StringPtr("consumer")
			r.Protocol = kmsg.StringPtr("range")
			r.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{
				{MemberID: r.MemberID, MemberAssignment: assignment},
			}
			return err
		}),
	},
	kmsg.Heartbeat: {
		newVariant("", func(h *Client, r *kmsg.HeartbeatRequest) error {
			err := h.ensureClassicMember()
			r.Group = h.classic.group
			r.MemberID = h.classic.id
			r.Generation = h.classic.generation
			return err
		}),
	},
	kmsg.LeaveGroup: {
		newVariant("", func(h *Client, r *kmsg.LeaveGroupRequest) error {
			err := h.ensureClassicMember()
			r.Group = h.classic.group
			r.MemberID = h.classic.id
			r.Members[0].MemberID = h.classic.id
			return err
		}),
	},
	kmsg.DescribeGroups: {
		newVariant("", func(h *Client, r *kmsg.DescribeGroupsRequest) error {
			err := h.ensureClassicMember()
			r.Groups[0] = h.classic.group
			return err
		}),
	},
	kmsg.ListGroups: {
		newVariant("", func(_ *Client, r *kmsg.ListGroupsRequest) error {
			r.StatesFilter = []string{"Stable"}
			r.TypesFilter = []string{"classic"}
			return nil
		}),
	},
	kmsg.OffsetCommit: {
		newVariant("", func(h *Client, r *kmsg.OffsetCommitRequest) (err error) {
			r.Group, err = h.ensureCommittedOffset()
			r.Generation = -1
			r.MemberID = ""
			return err
		}),
		newVariant("as a member", func(h *Client, r *kmsg.OffsetCommitRequest) error {
			err := h.ensureClassicMember()
			r.Group = h.classic.group
			r.MemberID = h.classic.id
			r.Generation = h.classic.generation
			return err
		}),
		newVariant("as a consumer", func(h *Client, r *kmsg.OffsetCommitRequest) error {
			err := h.ensureConsumerMember()
			r.Group = h.consumer.group
			r.MemberID = h.consumer.id
			r.Generation = h.consumer.epoch
			return err
		}).sinceVersion(9),
	},
	kmsg.OffsetFetch: {
		newVariant("", func(h *Client, r *kmsg.OffsetFetchRequest) error {
			group, err := h.ensureCommittedOffset()
			r.Group = group
			r.Groups[0].Group = group
			r.Groups[0].MemberID = nil
			r.Groups[0].MemberEpoch = -1
			return err
		}),
		newVariant("as a consumer", func(h *Client, r *kmsg.OffsetFetchRequest) error {
			err := h.ensureConsumerMember()
			r.Groups[0].Group = h.consumer.group
			r.Groups[0].MemberID = &h.consumer.id
			r.Groups[0].MemberEpoch = h.consumer.epoch
			return err
		}).sinceVersion(9),
	},
	kmsg.OffsetDelete: {
		newVariant("", func(h *Client, r *kmsg.OffsetDeleteRequest) (err error) {
			r.Group, err = h.ensureCommittedOffset()
			return err
		}),
	},
	kmsg.DeleteGroups: {
		newVariant("", func(h *Client, r *kmsg.DeleteGroupsRequest) (err error) {
			r.Groups[0], err = h.ensureCommittedOffset()
			return err
		}),
	},
	kmsg.ConsumerGroupHeartbeat: {
		newVariant("joins", func(h *Client, r *kmsg.ConsumerGroupHeartbeatRequest) error {
			m := h.newMember("consumer")
			version := r.Version
			*r = *h.consumerHeartbeatRequest(&m)
			r.Version = version
			return nil
		}),
		newVariant("stays", func(h *Client, r *kmsg.ConsumerGroupHeartbeatRequest) error {
			err := h.ensureConsumerMember()
			version := r.Version
			*r = *h.consumerHeartbeatRequest(&h.consumer)
			r.Version = version
			return err
		}),
	},
	kmsg.ConsumerGroupDescribe: {
		newVariant("", func(h *Client, r *kmsg.ConsumerGroupDescribeRequest) error {
			err := h.ensureConsumerMember()
			r.Groups[0] = h.consumer.group
			return err
		}),
	},
	kmsg.StreamsGroupHeartbeat: {
		newVariant("joins", func(h *Client, r *kmsg.StreamsGroupHeartbeatRequest) error {
			m := h.newMember("streams")
			version := r.Version
			*r = *h.streamsHeartbeatRequest(&m)
			r.Version = version
			return nil
		}),
		newVariant("stays", func(h *Client, r *kmsg.StreamsGroupHeartbeatRequest) error {
			err := h.ensureStreamsMember()
			version := r.Version
			*r = *h.streamsHeartbeatRequest(&h.streams)
			r.Version = version
			return err
		}),
	},
	kmsg.StreamsGroupDescribe: {
		newVariant("", func(h *Client, r *kmsg.StreamsGroupDescribeRequest) error {
			err := h.ensureStreamsMember()
			r.Groups[0] = h.streams.group
			return err
		}),
	},
	kmsg.StreamsGroupTopologyDescriptionUpdate: {
		newVariant("", func(h *Client, r *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) error {
			h.streams = groupMember{} // A group accepts only one description.
			err := h.ensureStreamsMember()
			r.Group = h.streams.group
			r.MemberID = h.streams.id
			r.TopologyEpoch = 0
			r.TopologyDescription = h.topologyDescription()
			return err
		}),
	},
}

// rejoinGroup rejoins the classic group, which then waits for the leader's assignment.
func (c *Client) rejoinGroup() error {
	if err := c.ensureClassicMember(); err != nil {
		return err
	}
	return c.joinGroup()
}
