package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
)

// Version notes
//
//	 1  one offset per partition
//	 2  isolation level
//	 4  leader epochs
//	 7  max timestamp (KIP-734)
//	 8  earliest local timestamp (KIP-405)
//	 9  last tiered offset (KIP-1005)
//	11  earliest pending upload offset (KIP-1023)

// Special timestamps that select a log position.
const (
	latestOffset        = -1
	earliestOffset      = -2
	maxTimestampOffset  = -3
	earliestLocalOffset = -4
	latestTieredOffset  = -5
	pendingUploadOffset = -6
)

// specialTimestampVersions maps each special timestamp to the request version that introduced it.
var specialTimestampVersions = map[int64]int16{
	latestOffset: 0, earliestOffset: 0, maxTimestampOffset: 7, earliestLocalOffset: 8, latestTieredOffset: 9,
	pendingUploadOffset: 11,
}

func isTimestampSupported(timestamp int64, version int16) bool {
	minVersion, special := specialTimestampVersions[timestamp]
	return timestamp >= 0 || special && version >= minVersion
}

// debuggingReplicaID is the replica ID with which tools query the offsets of a follower.
const debuggingReplicaID = -2

// errDuplicateOffsetLookup rejects a repeated partition, as Kafka does. Each timestamp lookup may
// read from disk.
var errDuplicateOffsetLookup = protocol.Errorf(kerr.InvalidRequest, "duplicate partition in request")

// listOffsets handles ListOffsets. Timestamp lookups may scan the log, so they run on a separate
// goroutine and stop when the connection closes.
func listOffsets(c *Call) {
	c.Go(func() {
		request := c.Body.(*kmsg.ListOffsetsRequest)
		r, seen := request.ResponseKind().(*kmsg.ListOffsetsResponse), make(partitionSet)
		lookup := lookupLeaderReplica
		if request.ReplicaID == debuggingReplicaID {
			lookup = lookupAnyReplica
		}
		for _, t := range request.Topics {
			out := kmsg.NewListOffsetsResponseTopic()
			out.Topic = t.Topic
			topic, unknown := c.Topic(t.Topic, [16]byte{}, false, authz.Describe)
			for _, p := range t.Partitions {
				if isClosed(c.Connection.Closed) {
					c.Respond(r)
					return
				}
				part := kmsg.NewListOffsetsResponseTopicPartition()
				part.Partition, part.Offset, part.Timestamp, part.LeaderEpoch = p.Partition, -1, -1, -1
				err := error(nil)
				if unknown != nil {
					err = unknown
				} else if !seen.insert(t.Topic, p.Partition) {
					err = errDuplicateOffsetLookup
				} else if !isTimestampSupported(p.Timestamp, request.Version) {
					err = protocol.Errorf(kerr.UnsupportedVersion, "ListOffsets v%d does not support timestamp %d",
						request.Version, p.Timestamp)
				} else if l, rejected := lookup(c.Cluster, topic, p.Partition, p.CurrentLeaderEpoch); rejected != nil {
					err = rejected
				} else {
					err = lookupOffset(c, l.view, p.Timestamp, request.IsolationLevel == isolationReadCommitted,
						topic.Settings().Tier.Enabled, &part)
				}
				part.ErrorCode = protocol.Code(err)
				out.Partitions = append(out.Partitions, part)
			}
			r.Topics = append(r.Topics, out)
		}
		c.Respond(r)
	})
}

// lookupOffset resolves a real or special timestamp in one partition and stores the result in part.
func lookupOffset(
	c *Call, v *replica.View, timestamp int64, readCommitted, tiered bool, part *kmsg.ListOffsetsResponseTopicPartition,
) error {
	switch timestamp {
	case latestOffset:
		part.Offset = v.HighWatermark
		if readCommitted {
			part.Offset = v.LastStable
		}
		part.LeaderEpoch = v.Epoch
		return nil
	case earliestOffset:
		part.Offset, part.LeaderEpoch = v.LogStart, v.EpochOf(v.LogStart)
		return nil
	case earliestLocalOffset:
		part.Offset, part.LeaderEpoch = v.LocalStart(), v.EpochOf(v.LocalStart())
		return nil
	case latestTieredOffset:
		if end := v.Remote().End(); end > 0 {
			part.Offset, part.LeaderEpoch = end-1, v.EpochOf(end-1)
		}
		return nil
	case pendingUploadOffset:
		if tiered { // Unlike a new Kafka leader, the replica always knows the uploaded range.
			part.Offset = max(v.Remote().End(), v.LogStart)
			part.LeaderEpoch = v.EpochOf(part.Offset)
		}
		return nil
	}
	search := func(closed <-chan struct{}) (logreader.TimestampOffset, bool, error) {
		return v.OffsetForTime(timestamp, closed)
	}
	if timestamp == maxTimestampOffset {
		search = v.MaxTimestamp
	}
	found, ok, err := search(c.Connection.Closed)
	if readCommitted && found.Offset >= v.LastStable {
		ok = false // As in Kafka, offsets at or after the last stable offset are reported as not found.
	}
	if err == nil && ok {
		part.Offset, part.Timestamp, part.LeaderEpoch = found.Offset, found.Timestamp, found.Epoch
	}
	return err
}
