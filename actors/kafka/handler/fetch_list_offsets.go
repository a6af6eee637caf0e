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
//	 1  one offset a partition
//	 2  isolation level
//	 4  leader epochs
//	 7  max timestamp (KIP-734)
//	 8  earliest local timestamp (KIP-405)
//	 9  last tiered offset (KIP-1005)
//	11  earliest pending upload offset (KIP-1023)

// Timestamps that stand for a place.
const (
	latestOffset        = -1
	earliestOffset      = -2
	maxTimestampOffset  = -3
	earliestLocalOffset = -4
	latestTieredOffset  = -5
	pendingUploadOffset = -6
)

// errNamedTwice is for a partition that a request names again, as in Kafka: to look for a time
// takes the disk.
var errNamedTwice = protocol.Errorf(kerr.InvalidRequest, "the partition is named twice")

// listOffsets looks up offsets by time or place. Looking into the log may take a while, so it
// leaves the reader goroutine, and ends with the connection.
func listOffsets(c *Call) {
	c.Go(func() {
		request := c.Body.(*kmsg.ListOffsetsRequest)
		r, named := request.ResponseKind().(*kmsg.ListOffsetsResponse), make(mentions)
		for _, t := range request.Topics {
			out := kmsg.NewListOffsetsResponseTopic()
			out.Topic = t.Topic
			topic, unknown := c.Topic(t.Topic, [16]byte{}, false, authz.Describe)
			for _, p := range t.Partitions {
				if ended(c.Connection.Closed) {
					c.Answer(r)
					return
				}
				part := kmsg.NewListOffsetsResponseTopicPartition()
				part.Partition, part.Offset, part.Timestamp, part.LeaderEpoch = p.Partition, -1, -1, -1
				err := error(nil)
				if unknown != nil {
					err = unknown
				} else if !named.first(t.Topic, p.Partition) {
					err = errNamedTwice
				} else if l, rejected := leading(c.Cluster, topic, p.Partition, p.CurrentLeaderEpoch); rejected != nil {
					err = rejected
				} else {
					err = offsetAt(c, l.view, p.Timestamp, request.IsolationLevel == committedOnly, &part)
				}
				part.ErrorCode = protocol.Code(err)
				out.Partitions = append(out.Partitions, part)
			}
			r.Topics = append(r.Topics, out)
		}
		c.Answer(r)
	})
}

// offsetAt answers for one partition.
func offsetAt(c *Call, v *replica.View, at int64, stable bool, part *kmsg.ListOffsetsResponseTopicPartition) error {
	switch at {
	case latestOffset:
		part.Offset = v.HighWatermark
		if stable {
			part.Offset = v.LastStable
		}
		part.LeaderEpoch = v.Epoch
		return nil
	case earliestOffset, earliestLocalOffset:
		part.Offset, part.LeaderEpoch = v.LogStart, v.EpochOf(v.LogStart)
		return nil
	case latestTieredOffset, pendingUploadOffset:
		return nil // there is no remote storage: nothing lies there
	}
	if at < pendingUploadOffset {
		return protocol.Errorf(kerr.InvalidRequest, "timestamp %d", at)
	}
	look := func(gone <-chan struct{}) (logreader.TimestampOffset, bool, error) { return v.OffsetForTime(at, gone) }
	if at == maxTimestampOffset {
		look = v.MaxTimestamp
	}
	found, ok, err := look(c.Connection.Closed)
	if stable && found.Offset >= v.LastStable {
		ok = false // as in Kafka: a later time is not known to be committed, so none is
	}
	if err == nil && ok {
		part.Offset, part.Timestamp, part.LeaderEpoch = found.Offset, found.Timestamp, found.Epoch
	}
	return err
}
