package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
)

// checkDivergingEpoch reports whether the client's LastFetchedEpoch (version 12 and later; -1 if
// unset) and fetch offset diverge from the log. If so, it sets the divergence point in out, or an
// error if the epoch is unknown. It follows Kafka's Partition.fetchRecords.
func checkDivergingEpoch(
	v *replica.View, want kmsg.FetchRequestTopicPartition, out *kmsg.FetchResponseTopicPartition,
) bool {
	requested := want.LastFetchedEpoch
	offset := want.FetchOffset
	followerLags := v.Role != replica.Leader && offset > v.HighWatermark
	if requested < 0 || offset < v.LogStart || followerLags {
		// A follower may lag the client, and an offset before the log start is out of range anyway.
		return false
	}

	epoch, end := v.EpochEnd(requested)
	switch {
	case epoch < 0:
		out.ErrorCode = protocol.Code(protocol.Errorf(kerr.OffsetOutOfRange, "the end of epoch %d is not known",
			requested))
	case epoch < requested || end < offset:
		out.DivergingEpoch.Epoch = epoch
		out.DivergingEpoch.EndOffset = end
	default:
		return false
	}
	return true
}
