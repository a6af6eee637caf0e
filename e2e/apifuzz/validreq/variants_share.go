package validreq

import "github.com/twmb/franz-go/pkg/kmsg"

// shareVariants covers the share group APIs.
var shareVariants = map[kmsg.Key][]Variant{
	kmsg.ShareGroupHeartbeat: {
		newVariant("joins", func(h *Client, r *kmsg.ShareGroupHeartbeatRequest) error {
			m := h.newMember("share")
			version := r.Version
			*r = *h.shareHeartbeatRequest(&m)
			r.Version = version
			return nil
		}),
		newVariant("stays", func(h *Client, r *kmsg.ShareGroupHeartbeatRequest) error {
			err := h.ensureShareMember()
			version := r.Version
			*r = *h.shareHeartbeatRequest(&h.share)
			r.Version = version
			return err
		}),
	},
	kmsg.ShareGroupDescribe: {
		newVariant("", func(h *Client, r *kmsg.ShareGroupDescribeRequest) error {
			err := h.ensureShareMember()
			r.GroupIDs[0] = h.share.group
			return err
		}),
	},
	kmsg.ShareFetch: {
		newVariant("begins a session", func(h *Client, r *kmsg.ShareFetchRequest) error {
			err := h.ensureShareMember()
			h.closeShareSession()
			h.fillShareFetch(r, 0)
			r.Topics[0].Partitions[0].AcknowledgementBatches = nil
			return err
		}),
		newVariant("in a session", func(h *Client, r *kmsg.ShareFetchRequest) error {
			first, last, err := h.acquireRecords()
			h.shareEpoch++
			h.fillShareFetch(r, h.shareEpoch)

			a := &r.Topics[0].Partitions[0].AcknowledgementBatches[0]
			a.FirstOffset = first
			a.LastOffset = last
			a.AcknowledgeTypes = []int8{1}
			return err
		}),
	},
	kmsg.ShareAcknowledge: {
		newVariant("", func(h *Client, r *kmsg.ShareAcknowledgeRequest) error {
			first, last, err := h.acquireRecords()
			h.shareEpoch++
			r.GroupID = &h.share.group
			r.MemberID = &h.share.id
			r.ShareSessionEpoch = h.shareEpoch

			a := &r.Topics[0].Partitions[0].AcknowledgementBatches[0]
			a.FirstOffset = first
			a.LastOffset = last
			a.AcknowledgeTypes = []int8{1}
			return err
		}),
	},
	kmsg.DescribeShareGroupOffsets: {
		newVariant("", func(h *Client, r *kmsg.DescribeShareGroupOffsetsRequest) error {
			err := h.ensureShareMember()
			r.Groups[0].GroupID = h.share.group
			return err
		}),
	},
	kmsg.AlterShareGroupOffsets: {
		newVariant("", func(h *Client, r *kmsg.AlterShareGroupOffsetsRequest) (err error) {
			r.GroupID, err = h.createEmptyShareGroup()
			return err
		}),
	},
	kmsg.DeleteShareGroupOffsets: {
		newVariant("", func(h *Client, r *kmsg.DeleteShareGroupOffsetsRequest) (err error) {
			r.GroupID, err = h.createEmptyShareGroup()
			return err
		}),
	},
}

// fillShareFetch sets the member, session epoch and limits of r.
func (c *Client) fillShareFetch(r *kmsg.ShareFetchRequest, epoch int32) {
	template := c.shareFetchRequest(epoch)
	r.GroupID = template.GroupID
	r.MemberID = template.MemberID
	r.ShareSessionEpoch = epoch
	r.ForgottenTopicsData = nil
	r.MaxWaitMillis = template.MaxWaitMillis
	r.MinBytes = template.MinBytes
	r.MaxBytes = template.MaxBytes
	r.MaxRecords = template.MaxRecords
	r.BatchSize = template.BatchSize
}

// createEmptyShareGroup returns a share group that has state for the client's topic but no members.
func (c *Client) createEmptyShareGroup() (group string, err error) {
	if err := c.openShareSession(); err != nil {
		return "", err
	}

	c.closeShareSession()
	group = c.share.group
	return group, c.leaveShare()
}
