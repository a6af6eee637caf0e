package adminclient

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Origin is the reference point of a Position.
type Origin uint8

// The origins of a Position.
const (
	FromStart Origin = iota // N is relative to the log start offset
	FromEnd                 // N is relative to the log end offset
	AtOffset                // N is an offset
	AtTime                  // N is a timestamp in Unix milliseconds
)

// Position is a log position that resolves to an offset in each partition. The zero value is the log
// start.
type Position struct {
	From Origin
	N    int64
}

// shiftOffset returns offset+delta, saturating at MaxInt64. An overflow would be clamped to the log
// start instead of the log end.
func shiftOffset(offset, delta int64) int64 { return offset + min(delta, math.MaxInt64-max(offset, 0)) }

// Bounds contains log start and end offsets by partition.
type Bounds struct{ Starts, Ends kadm.ListedOffsets }

// leaderWaitTimeout limits retries for a leaderless partition, which may be so new that the
// broker's metadata does not show its leader.
const leaderWaitTimeout = 2 * time.Second

// ListBounds returns the start and end offsets of topics. With readCommitted, the end is the last
// stable offset. If some brokers fail, it returns partial results and a *kadm.ShardErrors.
func (cl Client) ListBounds(ctx context.Context, readCommitted bool, topics ...string) (b Bounds, err error) {
	if len(topics) == 0 {
		return b, nil // kadm would list all topics.
	}
	listEnds := cl.ListEndOffsets
	if readCommitted {
		listEnds = cl.ListCommittedOffsets
	}
	for end := time.Now().Add(leaderWaitTimeout); ; {
		var endsErr error
		if b.Starts, err = cl.ListStartOffsets(ctx, topics...); err == nil || len(b.Starts) > 0 {
			b.Ends, endsErr = listEnds(ctx, topics...)
		}
		if err = cmp.Or(err, endsErr); !b.hasLeaderlessPartition(err) || time.Now().After(end) {
			return b, err
		}
		select {
		case <-ctx.Done():
			return b, err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// hasLeaderlessPartition reports whether err or the listed offsets indicate LEADER_NOT_AVAILABLE.
func (b Bounds) hasLeaderlessPartition(err error) bool {
	return slices.ContainsFunc([]error{err, b.Starts.Error(), b.Ends.Error()}, func(err error) bool {
		return errors.Is(err, kerr.LeaderNotAvailable)
	})
}

// Target is a position resolved in one partition. The offsets are invalid if Err is set.
type Target struct {
	Topic      string
	Partition  int32
	Start, End int64 // log bounds
	Requested  int64
	Offset     int64 // Requested, clamped to the log bounds
	Err        error
}

// MoveTo sets the requested offset and clamps it.
func (t *Target) MoveTo(offset int64) {
	t.Requested, t.Offset = offset, max(min(offset, t.End), t.Start)
}

// target returns a Target with the bounds of a partition.
func (b Bounds) target(topic string, partition int32) Target {
	start, end := lookupListed(b.Starts, topic, partition), lookupListed(b.Ends, topic, partition)
	return Target{
		Topic: topic, Partition: partition, Start: start.Offset, End: end.Offset, Err: cmp.Or(start.Err, end.Err),
	}
}

func lookupListed(all kadm.ListedOffsets, topic string, partition int32) kadm.ListedOffset {
	o, ok := all.Lookup(topic, partition)
	if !ok {
		o.Err = kerr.UnknownTopicOrPartition
	}
	return o
}

// Resolve converts p to an offset in each partition of b, sorted by partition. If some brokers fail,
// it returns partial results and a *kadm.ShardErrors.
func (cl Client) Resolve(ctx context.Context, p Position, b Bounds) (all []Target, err error) {
	var byTime kadm.ListedOffsets
	topics := slices.Sorted(maps.Keys(b.Starts))
	if p.From == AtTime && len(topics) > 0 {
		if byTime, err = cl.ListOffsetsAfterMilli(ctx, p.N, topics...); len(byTime) == 0 && err != nil {
			return nil, err
		}
	}
	for _, topic := range topics {
		for _, partition := range slices.Sorted(maps.Keys(b.Starts[topic])) {
			t := b.target(topic, partition)
			switch p.From {
			case FromStart:
				t.MoveTo(shiftOffset(t.Start, p.N))
			case FromEnd:
				t.MoveTo(shiftOffset(t.End, p.N))
			case AtOffset:
				t.MoveTo(p.N)
			case AtTime:
				o := lookupListed(byTime, topic, partition)
				t.MoveTo(o.Offset)
				t.Err = cmp.Or(t.Err, o.Err)
			}
			all = append(all, t)
		}
	}
	return all, err
}
