package clients

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// pendingBatch is a batch to produce, with the history indexes of its records.
type pendingBatch struct {
	partition Partition
	batch     batch.Batch
	records   []int
	call      *call
	minOffset int64 // lower bound of the batch's offset
}

// NewBatch builds a batch of one to three records and adds them to the history.
func (c *Client) NewBatch(p Partition, idempotent bool) *pendingBatch {
	w := c.World
	out := &pendingBatch{partition: p, minOffset: int64(len(w.Observed[p]))}
	var records []batch.Record
	for range 1 + w.RandIntN(3) {
		id, value := w.recordSend(c.name, idempotent, p)
		out.records = append(out.records, id)

		v := []byte(value)
		if w.OneIn(12) {
			v = append(v, make([]byte, 3000)...)
		}
		records = append(records, batch.Record{
			Timestamp: w.Now.Time().UnixMilli(),
			Key:       []byte{byte('a' + w.RandIntN(8))},
			Value:     v,
		})
	}

	out.batch = w.maybeCompress(batch.Build(records))
	return out
}

// maybeCompress compresses one in three batches with a random codec.
func (ld *Load) maybeCompress(b batch.Batch) batch.Batch {
	if !ld.OneIn(3) {
		return b
	}
	b, err := b.Recompress(int8(1 + ld.RandIntN(4)))
	if err != nil {
		panic(err)
	}
	return b
}

// minProduceVersion returns the lowest Produce version for b. Zstandard requires version 7
// (KIP-110).
func minProduceVersion(b batch.Batch) int16 {
	if b.Codec() == 4 {
		return 7
	}
	return 3
}

// SendBatch sends p to the partition leader with acks=all. It returns false if the leader is
// unknown.
func (c *Client) SendBatch(p *pendingBatch) bool { return c.sendBatchWithAcks(p, -1) }

// sendBatchWithAcks is like SendBatch with the given acks. With acks=0, no response is expected.
func (c *Client) sendBatchWithAcks(p *pendingBatch, acks int16) bool {
	leader, ok := c.findLeader(p.partition)
	if !ok {
		return false
	}

	r := kmsg.NewPtrProduceRequest()
	r.Version = c.World.randomVersion(minProduceVersion(p.batch), 13)
	r.Acks = acks
	r.TimeoutMillis = 4000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = p.partition.Topic
	t.TopicID = c.TopicIDs[p.partition.Topic]
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition = p.partition.Number
	part.Records = p.batch
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)

	p.call = c.Send(leader, r)
	p.call.noResponse = acks == 0
	return true
}

// produceResult is the result of a Produce request.
type produceResult struct {
	Base int64
	Code int16 // Kafka error code
	Err  error // set if no response was received
}

// AwaitProduce waits for the response to p and validates its error code.
func (c *Client) AwaitProduce(p *pendingBatch) produceResult {
	o := c.awaitProduceUnchecked(p)
	if o.Err == nil {
		c.checkProduceError(o.Code)
	}
	return o
}

// checkProduceError reports a violation for an unexpected error code.
func (c *Client) checkProduceError(code int16) {
	if code != 0 && !isAllowedProduceError(code) {
		c.World.ReportViolation(world.Retriable, "unexpected Produce error: %v", kerr.ErrorForCode(code))
	}
}

// awaitProduceUnchecked waits for the response to p.
func (c *Client) awaitProduceUnchecked(p *pendingBatch) produceResult {
	resp, err := c.Await(p.call, RequestTimeout)
	if err != nil {
		delete(c.Leaders, p.partition)
		return produceResult{Err: err}
	}

	part := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	if part.ErrorCode != 0 {
		delete(c.Leaders, p.partition)
	}
	return produceResult{Base: part.BaseOffset, Code: part.ErrorCode}
}

// isAllowedProduceError reports whether code is an idempotence error or is retriable, which
// includes a deleted topic.
func isAllowedProduceError(code int16) bool {
	switch code {
	case kerr.OutOfOrderSequenceNumber.Code, kerr.UnknownProducerID.Code, kerr.InvalidProducerEpoch.Code:
		return true
	}
	return isRetriable(code)
}

// RecordAck marks the records of p as acknowledged, starting at offset base.
func (ld *Load) RecordAck(p *pendingBatch, base int64) {
	for i, id := range p.records {
		ld.recordSendResult(id, history.Acked, base+int64(i))
	}
}

// RunPlainProducer produces without idempotence or retries. Unacknowledged records have an unknown
// outcome.
func RunPlainProducer(c *Client) {
	w := c.World
	for !w.Stopping {
		p := c.NewBatch(w.randomUncompactedPartition(), false)
		acks := int16(w.RandIntN(3) - 1)
		if c.sendBatchWithAcks(p, acks) && acks != 0 {
			if o := c.AwaitProduce(p); o.Code == 0 && o.Err == nil {
				w.RecordAck(p, o.Base)
			}
		}
		c.SleepUpTo(c.World.ThinkTime())
	}
}

// RunIdempotentProducer pipelines batches and retries them in order until they are acknowledged.
func RunIdempotentProducer(c *Client) {
	w := c.World
	for !w.Stopping {
		id, ok := c.initProducerID()
		if !ok {
			c.SleepUpTo(c.World.ThinkTime())
			continue
		}

		next := map[Partition]int32{}
		for alive := true; alive && !w.Stopping; {
			at := w.randomUncompactedPartition()
			var window []*pendingBatch
			for range 1 + w.RandIntN(4) {
				p := c.NewBatch(at, true)
				p.batch.SetProducer(id, 0, next[at])
				next[at] += int32(len(p.records))
				window = append(window, p)
			}

			alive = c.sendUntilAcked(window)
			c.SleepUpTo(c.World.ThinkTime())
		}
	}
}

// sendUntilAcked retries a window of batches until all are acknowledged, and returns false if the
// workload stops first. All earlier batches were acknowledged, so a sequence error for the first
// batch indicates data loss.
func (c *Client) sendUntilAcked(window []*pendingBatch) bool {
	for tries := 0; len(window) > 0; tries++ {
		if c.World.Stopping && tries > 20 {
			return false
		}

		for _, p := range window {
			p.call = nil
		}
		for _, p := range window {
			if !c.SendBatch(p) {
				break
			}
		}

		window = c.awaitAcks(window)
		if len(window) == 0 {
			return true
		}

		if c.World.OneIn(8) && !c.World.Stopping {
			c.SleepUpTo(45 * time.Second) // simulate a long client pause
		}
		c.SleepUpTo(200 * time.Millisecond)
	}
	return true
}

// awaitAcks reads the responses to a window of batches and returns the unacknowledged batches. As
// in librdkafka, a success also acknowledges the earlier batches; see CheckImpliedAcks.
func (c *Client) awaitAcks(window []*pendingBatch) []*pendingBatch {
	w := c.World
	oldest := 0 // first unacknowledged batch
	for i, p := range window {
		if p.call == nil {
			break
		}

		o := c.AwaitProduce(p)
		switch {
		case o.Err != nil:
		case o.Code == 0:
			w.impliedAcks = append(w.impliedAcks, window[oldest:i]...)
			w.RecordAck(p, o.Base)
			oldest = i + 1
		case i == oldest && !isRetriable(o.Code):
			w.ReportViolation(world.NoDataLoss, "%s got %v for the next batch in sequence",
				c.name, kerr.ErrorForCode(o.Code))
		}
	}
	return window[oldest:]
}

// initProducerID requests a new producer ID.
func (c *Client) initProducerID() (int64, bool) {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version = c.World.randomVersion(0, 5)
	resp, err := c.Request(c.RandomNode(), r)
	if err != nil {
		return 0, false
	}
	a := resp.(*kmsg.InitProducerIDResponse)
	return a.ProducerID, a.ErrorCode == 0
}
