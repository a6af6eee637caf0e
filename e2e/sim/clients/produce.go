package clients

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// sending is a batch on its way, and the records of the history in it.
type sending struct {
	at      Partition
	batch   batch.Batch
	records []int
	q       *call
}

// Pack makes a batch of a few records.
func (c *Client) Pack(p Partition, idempotent bool) *sending {
	w := c.World
	out := &sending{at: p}
	var records []batch.Record
	for range 1 + w.RandIntN(3) {
		id, value := w.invoke(c.name, idempotent, p)
		out.records = append(out.records, id)
		v := []byte(value)
		if w.OneIn(12) {
			v = append(v, make([]byte, 3000)...)
		}
		records = append(records, batch.Record{Timestamp: w.Now.Time().UnixMilli(), Key: []byte{byte('a' + w.RandIntN(8))}, Value: v})
	}
	out.batch = w.compressed(batch.Build(records))
	return out
}

// compressed returns a batch as it is, or in one of the codecs.
func (w *Load) compressed(b batch.Batch) batch.Batch {
	if !w.OneIn(3) {
		return b
	}
	b, err := b.Recompress(int8(1 + w.RandIntN(4)))
	if err != nil {
		panic(err)
	}
	return b
}

// oldest is the oldest version that a batch may be sent in: zstd came with version 7 (KIP-110).
func oldest(b batch.Batch) int16 {
	if b.Codec() == 4 {
		return 7
	}
	return 3
}

// Ship sends a sending to whom the client takes for the leader; false if it knows none.
func (c *Client) Ship(p *sending) bool { return c.shipWith(p, -1) }

// shipWith is ship with a number of acks. With 0 there is no answer to wait for.
func (c *Client) shipWith(p *sending, acks int16) bool {
	leader, ok := c.findLeader(p.at)
	if !ok {
		return false
	}
	r := kmsg.NewPtrProduceRequest()
	r.Version, r.Acks, r.TimeoutMillis = c.World.randomVersion(oldest(p.batch), 13), acks, 4000
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.TopicID = p.at.Topic, c.TopicIDs[p.at.Topic]
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = p.at.Number, p.batch
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	p.q = c.Send(leader, r)
	p.q.noResponse = acks == 0
	return true
}

// outcome is what a producer was told.
type outcome struct {
	Base  int64
	Code  int16 // 0 acknowledged
	Noted error // there was no answer
}

func (c *Client) Outcome(p *sending) outcome {
	o := c.told(p)
	if o.Noted == nil {
		c.mustInvite(o.Code)
	}
	return o
}

// mustInvite holds an error against those that a produce may meet here.
func (c *Client) mustInvite(code int16) {
	if code != 0 && !tolerable(code) {
		c.World.ReportViolation(world.Retriable, "a produce was answered with %v", kerr.ErrorForCode(code))
	}
}

// told waits for the answer to a sending.
func (c *Client) told(p *sending) outcome {
	resp, err := c.Await(p.q, RequestTimeout)
	if err != nil {
		delete(c.Leaders, p.at)
		return outcome{Noted: err}
	}
	part := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	if part.ErrorCode != 0 {
		delete(c.Leaders, p.at)
	}
	return outcome{Base: part.BaseOffset, Code: part.ErrorCode}
}

// tolerable are the errors that a produce may meet here: those that invite another try, those of
// idempotent producers, and that of a topic that was deleted.
func tolerable(code int16) bool {
	switch code {
	case kerr.OutOfOrderSequenceNumber.Code, kerr.UnknownProducerID.Code, kerr.InvalidProducerEpoch.Code:
		return true
	}
	return isRetriable(code)
}

// Acknowledge notes that a sending was acknowledged.
func (w *Load) Acknowledge(p *sending, base int64) {
	for i, id := range p.records {
		w.settled(id, history.Acked, base+int64(i))
	}
}

// PlainProducer sends and does not try again: what it is not told about may be there or not.
func PlainProducer(c *Client) {
	w := c.World
	for !w.Quiet {
		p := c.Pack(w.aPartition(), false)
		acks := int16(w.RandIntN(3) - 1)
		if c.shipWith(p, acks) && acks != 0 {
			if o := c.Outcome(p); o.Code == 0 && o.Noted == nil {
				w.Acknowledge(p, o.Base)
			}
		}
		c.SleepUpTo(c.World.Think())
	}
}

// IdempotentProducer keeps several batches under way and sends what failed again, in order, until
// all of it is acknowledged.
func IdempotentProducer(c *Client) {
	w := c.World
	for !w.Quiet {
		id, ok := c.producerID()
		if !ok {
			c.SleepUpTo(c.World.Think())
			continue
		}
		next := map[Partition]int32{}
		for alive := true; alive && !w.Quiet; {
			at := w.aPartition()
			var window []*sending
			for range 1 + w.RandIntN(4) {
				p := c.Pack(at, true)
				p.batch.SetProducer(id, 0, next[at])
				next[at] += int32(len(p.records))
				window = append(window, p)
			}
			alive = c.deliver(window)
			c.SleepUpTo(c.World.Think())
		}
	}
}

// deliver sends a window, and again what of it was not acknowledged, until all of it is; false if
// the end came first. What comes before the window was acknowledged, so its first batch follows in
// sequence at whoever leads: to be told otherwise means that something acknowledged is gone.
func (c *Client) deliver(window []*sending) bool {
	for tries := 0; len(window) > 0; tries++ {
		if c.World.Quiet && tries > 20 {
			return false
		}
		for _, p := range window {
			if p.q = nil; !c.Ship(p) {
				break
			}
		}
		if window = c.acknowledged(window); len(window) == 0 {
			return true
		}
		for _, p := range window[1:] {
			if p.q != nil {
				c.Await(p.q, RequestTimeout) // the others of the round are answered before they are sent again
			}
		}
		if c.World.OneIn(8) && !c.World.Quiet {
			c.SleepUpTo(45 * time.Second) // a client that was away for a while
		}
		c.SleepUpTo(200 * time.Millisecond)
	}
	return true
}

// acknowledged waits for the answers to a window in order, up to the first that is no
// acknowledgement, and returns what is left.
func (c *Client) acknowledged(window []*sending) []*sending {
	for ; len(window) > 0 && window[0].q != nil; window = window[1:] {
		o := c.Outcome(window[0])
		if o.Noted == nil && o.Code != 0 && !isRetriable(o.Code) {
			c.World.ReportViolation(world.NoDataLoss, "%s was told %v for a batch that follows what was acknowledged", c.name, kerr.ErrorForCode(o.Code))
		}
		if o.Noted != nil || o.Code != 0 {
			break
		}
		c.World.Acknowledge(window[0], o.Base)
	}
	return window
}

// producerID asks for a producer id.
func (c *Client) producerID() (int64, bool) {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version = c.World.randomVersion(0, 5)
	resp, err := c.Request(c.RandomNode(), r)
	if err != nil {
		return 0, false
	}
	a := resp.(*kmsg.InitProducerIDResponse)
	return a.ProducerID, a.ErrorCode == 0
}
