package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// memberErrorCode returns the error code for a request from a group member with the given epoch.
//
// A recreated partition of __consumer_offsets has lost its groups, although their members still
// run. Clients treat GROUP_ID_NOT_FOUND as fatal, whereas UNKNOWN_MEMBER_ID makes them join again.
func (c *Call) memberErrorCode(groupID string, memberEpoch int32, code int16) int16 {
	if code != kerr.GroupIDNotFound.Code || memberEpoch <= 0 {
		return code
	}

	topic, missing := topicByName(c.Cluster.Image(), metadata.ConsumerOffsets)
	if missing != nil {
		return code
	}

	partition := topic.Partitions[coordination.PartitionOf(groupID, len(topic.Partitions))]
	if partition.IsRecreated() {
		return kerr.UnknownMemberID.Code
	}
	return code
}

// applyMemberErrorCodes applies memberErrorCode to each partition of an OffsetCommit response.
func (c *Call) applyMemberErrorCodes(request *kmsg.OffsetCommitRequest, r *kmsg.OffsetCommitResponse) {
	for _, t := range r.Topics {
		for i, p := range t.Partitions {
			t.Partitions[i].ErrorCode = c.memberErrorCode(request.Group, request.Generation, p.ErrorCode)
		}
	}
}
