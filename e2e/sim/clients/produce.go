package clients

import (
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
