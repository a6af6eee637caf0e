package source

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Bound selects an offset of a log.
type Bound int64

// Bounds of a log.
const (
	LogStart Bound = -1 - iota
	HighWatermark
	LastStable
	LocalStart // first offset outside tiered storage
)

// AtTime selects the first record whose timestamp is at least ms. The offset is -1 if none exists.
func AtTime(ms int64) Bound { return Bound(max(ms, 0)) }

// Offset is the result of an offset lookup for one partition.
type Offset struct {
	Offset int64
	Epoch  int32
	Err    error
}

// Offsets has a result for every requested partition.
type Offsets map[Key]Offset

// Err returns the error of any failed partition.
func (o Offsets) Err() error {
	for k, result := range o {
		if result.Err != nil {
			return fmt.Errorf("look up an offset of %s: %w", k, result.Err)
		}
	}
	return nil
}

func failedOffsets(partitions []Partition, err error) Offsets {
	all := make(Offsets, len(partitions))
	for _, p := range partitions {
		all[p.Key] = Offset{Err: err}
	}
	return all
}

func byTopic(partitions []Partition) map[string][]Partition {
	topics := make(map[string][]Partition)
	for _, p := range partitions {
		topics[p.Topic] = append(topics[p.Topic], p)
	}
	return topics
}

// ListOffsets looks up a bound of each partition. to is a Client or the leader of all partitions.
func ListOffsets(ctx context.Context, to kmsg.Requestor, partitions []Partition, bound Bound) Offsets {
	if len(partitions) == 0 {
		return nil
	}

	// ListOffsets selects the bounds of a log with negative timestamps.
	req := kmsg.NewPtrListOffsetsRequest()
	timestamp := int64(-1)
	switch bound {
	case LogStart:
		timestamp = -2
	case LastStable:
		req.IsolationLevel = 1
	case LocalStart:
		timestamp = -4
	case HighWatermark:
		// The timestamp -1 selects it at the default isolation level.
	default:
		timestamp = int64(bound)
	}

	for name, members := range byTopic(partitions) {
		t := kmsg.ListOffsetsRequestTopic{Topic: name}
		for _, p := range members {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
				Partition: p.Index, CurrentLeaderEpoch: p.Epoch, Timestamp: timestamp,
			})
		}
		req.Topics = append(req.Topics, t)
	}

	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return failedOffsets(partitions, err)
	}

	all := failedOffsets(partitions, ErrOmitted)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err := kerr.ErrorForCode(p.ErrorCode)

			// Only a lookup by time can legitimately find no offset.
			if err == nil && p.Offset < 0 && timestamp < 0 {
				err = kerr.OffsetNotAvailable
			}
			all[Key{Topic: t.Topic, Index: p.Partition}] = Offset{Offset: p.Offset, Epoch: p.LeaderEpoch, Err: err}
		}
	}
	return all
}

// EpochEnds returns, for each partition, the latest leader epoch up to the given epoch and its end
// offset (KIP-320). Both are -1 if the leader has no such information.
func EpochEnds(ctx context.Context, leader kmsg.Requestor, partitions []Partition, epochs map[Key]int32) Offsets {
	if len(partitions) == 0 {
		return nil
	}

	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	for name, members := range byTopic(partitions) {
		t := kmsg.OffsetForLeaderEpochRequestTopic{Topic: name}
		for _, p := range members {
			t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: p.Index, CurrentLeaderEpoch: p.Epoch, LeaderEpoch: epochs[p.Key],
			})
		}
		req.Topics = append(req.Topics, t)
	}

	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return failedOffsets(partitions, err)
	}

	all := failedOffsets(partitions, ErrOmitted)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err := kerr.ErrorForCode(p.ErrorCode)
			all[Key{Topic: t.Topic, Index: p.Partition}] = Offset{Offset: p.EndOffset, Epoch: p.LeaderEpoch, Err: err}
		}
	}
	return all
}
