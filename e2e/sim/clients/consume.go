package clients

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// FetchResult summarizes a Fetch response for one partition.
type FetchResult struct {
	code             int16
	logStart         int64
	HighWatermark    int64
	Next             int64 // offset after the last batch
	epoch            int32 // leader epoch of the last batch
	hasRecords       bool
	preferredReplica metadata.NodeID // -1 if not redirected
}

// fetchParams holds the parameters of a Fetch request.
type fetchParams struct {
	offset           int64
	epoch            int32 // current leader epoch; -1 disables fencing
	lastFetchedEpoch int32 // for divergence detection; -1 disables it
	rack             string
	wait             time.Duration
}

// fetch reads from the partition leader and records the result.
func (c *Client) fetch(p Partition, offset int64, maxWait time.Duration) (FetchResult, bool) {
	leader, ok := c.findLeader(p)
	if !ok {
		return FetchResult{}, false
	}
	return c.fetchFrom(leader, p, fetchParams{offset: offset, epoch: -1, lastFetchedEpoch: -1, wait: maxWait})
}

// fetchFrom reads a partition from node n using a random Fetch version.
func (c *Client) fetchFrom(n metadata.NodeID, p Partition, f fetchParams) (FetchResult, bool) {
	offset := f.offset
	r := kmsg.NewPtrFetchRequest()
	r.Version = c.World.randomVersion(4, 18)
	r.MaxWaitMillis = int32(f.wait.Milliseconds())
	r.MinBytes = 1
	r.MaxBytes = 16 << 10
	r.SessionEpoch = -1
	r.IsolationLevel = int8(c.World.RandIntN(2))
	r.Rack = f.rack
	t := kmsg.NewFetchRequestTopic()
	t.Topic = p.Topic
	t.TopicID = c.TopicIDs[p.Topic]
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition = p.Number
	part.FetchOffset = offset
	part.PartitionMaxBytes = 8 << 10
	part.CurrentLeaderEpoch = f.epoch
	part.LastFetchedEpoch = f.lastFetchedEpoch
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)

	resp, err := c.Request(n, r)
	if err != nil {
		delete(c.Leaders, p)
		return FetchResult{}, false
	}

	fetched := resp.(*kmsg.FetchResponse)
	if fetched.ErrorCode != 0 || len(fetched.Topics) == 0 {
		return FetchResult{}, false
	}

	got := fetched.Topics[0].Partitions[0]
	out := FetchResult{
		code:             got.ErrorCode,
		logStart:         got.LogStartOffset,
		HighWatermark:    got.HighWatermark,
		Next:             offset,
		epoch:            -1,
		preferredReplica: metadata.NodeID(got.PreferredReadReplica),
	}

	if got.ErrorCode == kerr.OffsetOutOfRange.Code && got.LogStartOffset <= offset && offset < got.HighWatermark {
		c.World.ReportViolation(world.Retriable, "%s-%d: retained offset %d was reported as out of range",
			p.Topic, p.Number, offset)
	}
	if d := got.DivergingEpoch; d.Epoch >= 0 {
		c.World.ReportViolation(world.NoDataLoss,
			"%s-%d: divergence at epoch %d, offset %d reported to a consumer at offset %d, epoch %d",
			p.Topic, p.Number, d.Epoch, d.EndOffset, offset, f.lastFetchedEpoch)
	}

	if got.ErrorCode != 0 {
		delete(c.Leaders, p)
		return out, true
	}

	c.RecordBatches(p, offset, got.RecordBatches, &out)
	return out, true
}

// RecordBatches validates and records the fetched records from offset onward, and updates f.
func (c *Client) RecordBatches(p Partition, offset int64, b []byte, f *FetchResult) {
	for len(b) > 0 {
		current, rest, ok := batch.Next(b)
		if !ok {
			return
		}

		records, err := current.Records()
		if err != nil {
			c.World.ReportViolation(world.IdenticalReplicas, "%s-%d: a batch at offset %d cannot be read: %v",
				p.Topic, p.Number, current.BaseOffset(), err)
			return
		}

		for _, r := range records {
			if r.Offset < offset {
				continue
			}

			if r.Offset > f.Next && !c.World.isCompacted(p.Topic) {
				c.World.ReportViolation(world.NoDataLoss, "%s-%d: offset gap: expected %d, got %d",
					p.Topic, p.Number, f.Next, r.Offset)
			}
			if r.Offset >= f.HighWatermark {
				c.World.ReportViolation(world.MonotonicOffsets,
					"%s-%d: fetch returned offset %d, but the high watermark is %d",
					p.Topic, p.Number, r.Offset, f.HighWatermark)
			}

			if c.World.isCompacted(p.Topic) {
				record := keyedRecord{key: string(r.Key), value: keyedValue(r.Value), offset: r.Offset}
				c.World.observeKeyedRecord(p, record, "was read")
			} else {
				c.World.observeRecord(p, r.Offset, valueOf(r.Value), "was read")
			}
			f.Next = r.Offset + 1
			f.hasRecords = true
		}

		if current.NextOffset() > f.Next && !c.World.isCompacted(p.Topic) {
			c.World.ReportViolation(world.NoDataLoss, "%s-%d: batch is missing the records in [%d, %d)",
				p.Topic, p.Number, f.Next, current.NextOffset())
		}
		f.Next = max(f.Next, current.NextOffset())
		f.epoch = current.LeaderEpoch()
		b = rest
	}
}

// valueOf returns a record's value without its padding.
func valueOf(v []byte) string {
	for i, c := range v {
		if c == 0 {
			return string(v[:i])
		}
	}
	return string(v)
}

// The special timestamps of ListOffsets.
const (
	latestTimestamp   = -1
	earliestTimestamp = -2
	maxTimestamp      = -3 // selects the record with the highest timestamp
)

// listOffset sends ListOffsets for a timestamp, which can be one of the special timestamps.
func (c *Client) listOffset(p Partition, timestamp int64) (int64, bool) {
	leader, ok := c.findLeader(p)
	if !ok {
		return 0, false
	}

	r := kmsg.NewPtrListOffsetsRequest()
	r.Version = c.World.randomVersion(1, 10)
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = p.Topic
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition = p.Number
	part.Timestamp = timestamp
	part.CurrentLeaderEpoch = -1
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)

	resp, err := c.Request(leader, r)
	if err != nil {
		delete(c.Leaders, p)
		return 0, false
	}

	got := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	if got.ErrorCode != 0 {
		delete(c.Leaders, p)
	}
	return got.Offset, got.ErrorCode == 0
}

// RunConsumer fetches from random partitions and occasionally rewinds.
func RunConsumer(c *Client) {
	w := c.World
	position := map[Partition]int64{}
	for !w.Stopping {
		p := w.randomUncompactedPartition()
		f, ok := c.fetch(p, position[p], w.RandDuration(time.Second))
		switch {
		case ok && f.code == 0:
			position[p] = f.Next
		case ok && f.code == kerr.OffsetOutOfRange.Code:
			if at, ok := c.listOffset(p, earliestTimestamp); ok {
				position[p] = at
			}
		}

		if w.OneIn(30) {
			position[p] = 0 // rewind
		}
		if w.OneIn(10) {
			c.listOffset(p, w.Now.Time().Add(-w.RandDuration(time.Minute)).UnixMilli())
		}

		c.SleepUpTo(c.World.ThinkTime())
	}
}
