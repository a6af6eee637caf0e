package clients

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Fetched is what a fetch brought of a partition.
type Fetched struct {
	code  int16
	start int64
	End   int64 // the high watermark
	Next  int64 // behind the last batch
	epoch int32 // of the last batch
	any   bool
	near  metadata.NodeID // another replica to read from, -1 for none
}

// fetching is what a fetch is to bring.
type fetching struct {
	offset int64
	epoch  int32 // the leader's, as far as the client knows; -1 for any
	last   int32 // epoch of the record before the offset, to be held against the log; -1 for none
	rack   string
	wait   time.Duration
}

// fetch reads a partition from an offset on at its leader; what it reads is noted.
func (c *Client) fetch(p Partition, offset int64, upper time.Duration) (Fetched, bool) {
	leader, ok := c.findLeader(p)
	if !ok {
		return Fetched{}, false
	}
	return c.fetchFrom(leader, p, fetching{offset: offset, epoch: -1, last: -1, wait: upper})
}

// fetchFrom reads a partition on a node, in any version.
func (c *Client) fetchFrom(n metadata.NodeID, p Partition, f fetching) (Fetched, bool) {
	offset := f.offset
	r := kmsg.NewPtrFetchRequest()
	r.Version, r.MaxWaitMillis, r.MinBytes, r.MaxBytes = c.World.randomVersion(4, 18), int32(f.wait.Milliseconds()), 1, 16<<10
	r.SessionEpoch, r.IsolationLevel, r.Rack = -1, int8(c.World.RandIntN(2)), f.rack
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = p.Topic, c.TopicIDs[p.Topic]
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes, part.CurrentLeaderEpoch = p.Number, offset, 8<<10, f.epoch
	part.LastFetchedEpoch = f.last
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	resp, err := c.Request(n, r)
	if err != nil {
		delete(c.Leaders, p)
		return Fetched{}, false
	}
	a := resp.(*kmsg.FetchResponse)
	if a.ErrorCode != 0 || len(a.Topics) == 0 {
		return Fetched{}, false
	}
	got := a.Topics[0].Partitions[0]
	out := Fetched{code: got.ErrorCode, start: got.LogStartOffset, End: got.HighWatermark, Next: offset, epoch: -1, near: metadata.NodeID(got.PreferredReadReplica)}
	if d := got.DivergingEpoch; d.Epoch >= 0 {
		c.World.ReportViolation(world.NoDataLoss, "%s-%d is said to part at epoch %d, offset %d from what a reader at offset %d has of epoch %d", p.Topic, p.Number, d.Epoch, d.EndOffset, offset, f.last)
	}
	if got.ErrorCode != 0 {
		delete(c.Leaders, p)
		return out, true
	}
	c.Read(p, offset, got.RecordBatches, &out)
	return out, true
}

// Read notes the records of a fetch from an offset on.
func (c *Client) Read(p Partition, offset int64, b []byte, f *Fetched) {
	for len(b) > 0 {
		one, rest, ok := batch.Next(b)
		if !ok {
			return
		}
		records, err := one.Records()
		if err != nil {
			c.World.ReportViolation(world.IdenticalReplicas, "%s-%d: a batch at offset %d cannot be read: %v", p.Topic, p.Number, one.BaseOffset(), err)
			return
		}
		for _, r := range records {
			if r.Offset < offset {
				continue
			}
			if r.Offset > f.Next && !c.World.compacts(p.Topic) {
				c.World.ReportViolation(world.NoDataLoss, "%s-%d: a reader at offset %d is given %d, and nothing of what lies between", p.Topic, p.Number, f.Next, r.Offset)
			}
			if r.Offset >= f.End {
				c.World.ReportViolation(world.MonotonicOffsets, "%s-%d: offset %d was given out, the high watermark is %d", p.Topic, p.Number, r.Offset, f.End)
			}
			if c.World.compacts(p.Topic) {
				c.World.sawKeyed(p, keyedRecord{string(r.Key), keyedValue(r.Value), r.Offset}, "was read")
			} else {
				c.World.saw(p, r.Offset, valueOf(r.Value), "was read")
			}
			f.Next, f.any = r.Offset+1, true
		}
		if one.NextOffset() > f.Next && !c.World.compacts(p.Topic) {
			c.World.ReportViolation(world.NoDataLoss, "%s-%d: a reader at offset %d is given a batch up to %d that has no records for it", p.Topic, p.Number, f.Next, one.NextOffset())
		}
		f.Next, f.epoch = max(f.Next, one.NextOffset()), one.LeaderEpoch()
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

// offsetOf asks for the offset that a timestamp stands for.
func (c *Client) offsetOf(p Partition, timestamp int64) (int64, bool) {
	leader, ok := c.findLeader(p)
	if !ok {
		return 0, false
	}
	r := kmsg.NewPtrListOffsetsRequest()
	r.Version = c.World.randomVersion(1, 10)
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = p.Topic
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.Timestamp, part.CurrentLeaderEpoch = p.Number, timestamp, -1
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

// Consumer reads the main topic to its end, over and over.
func Consumer(c *Client) {
	w := c.World
	position := map[Partition]int64{}
	for !w.Quiet {
		p := w.aPartition()
		f, ok := c.fetch(p, position[p], w.RandDuration(time.Second))
		switch {
		case ok && f.code == 0:
			position[p] = f.Next
		case ok && f.code == kerr.OffsetOutOfRange.Code:
			if at, ok := c.offsetOf(p, -2); ok {
				position[p] = at
			}
		}
		if w.OneIn(30) {
			position[p] = 0 // begins anew
		}
		if w.OneIn(10) {
			c.offsetOf(p, w.Now.Time().Add(-w.RandDuration(time.Minute)).UnixMilli())
		}
		c.SleepUpTo(c.World.Think())
	}
}
