package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// waysOfShares are those of share groups.
var waysOfShares = map[kmsg.Key][]Way{
	kmsg.ShareGroupHeartbeat: {
		by("joins", func(h *Client, r *kmsg.ShareGroupHeartbeatRequest) error {
			m, version := h.first("share"), r.Version
			*r = *h.sharing(&m)
			r.Version = version
			return nil
		}),
		by("stays", func(h *Client, r *kmsg.ShareGroupHeartbeatRequest) error {
			err := h.shareMember()
			version := r.Version
			*r = *h.sharing(&h.share)
			r.Version = version
			return err
		}),
	},
	kmsg.ShareGroupDescribe: {
		by("", func(h *Client, r *kmsg.ShareGroupDescribeRequest) error {
			err := h.shareMember()
			r.GroupIDs[0] = h.share.group
			return err
		}),
	},
	kmsg.ShareFetch: {
		by("begins a session", func(h *Client, r *kmsg.ShareFetchRequest) error {
			err := h.shareMember()
			h.endSharing()
			h.shareFetch(r, 0)
			r.Topics[0].Partitions[0].AcknowledgementBatches = nil
			return err
		}),
		by("in a session", func(h *Client, r *kmsg.ShareFetchRequest) error {
			first, last, err := h.acquired()
			h.shareEpoch++
			h.shareFetch(r, h.shareEpoch)
			a := &r.Topics[0].Partitions[0].AcknowledgementBatches[0]
			a.FirstOffset, a.LastOffset, a.AcknowledgeTypes = first, last, []int8{1}
			return err
		}),
	},
	kmsg.ShareAcknowledge: {
		by("", func(h *Client, r *kmsg.ShareAcknowledgeRequest) error {
			first, last, err := h.acquired()
			h.shareEpoch++
			r.GroupID, r.MemberID, r.ShareSessionEpoch = &h.share.group, &h.share.id, h.shareEpoch
			a := &r.Topics[0].Partitions[0].AcknowledgementBatches[0]
			a.FirstOffset, a.LastOffset, a.AcknowledgeTypes = first, last, []int8{1}
			return err
		}),
	},
	kmsg.DescribeShareGroupOffsets: {
		by("", func(h *Client, r *kmsg.DescribeShareGroupOffsetsRequest) error {
			err := h.shareMember()
			r.Groups[0].GroupID = h.share.group
			return err
		}),
	},
	kmsg.AlterShareGroupOffsets: {
		by("", func(h *Client, r *kmsg.AlterShareGroupOffsetsRequest) (err error) {
			r.GroupID, err = h.emptyShare()
			return err
		}),
	},
	kmsg.DeleteShareGroupOffsets: {
		by("", func(h *Client, r *kmsg.DeleteShareGroupOffsetsRequest) (err error) {
			r.GroupID, err = h.emptyShare()
			return err
		}),
	},
}

// shareFetch fills in who fetches, and in which step of the session.
func (h *Client) shareFetch(r *kmsg.ShareFetchRequest, epoch int32) {
	like := h.taking(epoch)
	r.GroupID, r.MemberID, r.ShareSessionEpoch, r.ForgottenTopicsData = like.GroupID, like.MemberID, epoch, nil
	r.MaxWaitMillis, r.MinBytes, r.MaxBytes, r.MaxRecords, r.BatchSize = like.MaxWaitMillis, like.MinBytes, like.MaxBytes, like.MaxRecords, like.BatchSize
}

// emptyShare is a share group without members that has been in the client's topic.
func (h *Client) emptyShare() (group string, err error) {
	if err := h.beginSharing(); err != nil {
		return "", err
	}
	h.endSharing()
	group = h.share.group
	return group, h.leaveShare()
}
