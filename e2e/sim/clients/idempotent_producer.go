package clients

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

const (
	// maxInFlight is the number of requests that an idempotent producer may pipeline.
	maxInFlight = 5
	// maxSlowSendPause is long enough for a fault to begin or end between two pipelined batches.
	maxSlowSendPause = 3 * time.Second
)

// idempotentProducer numbers and retries batches like librdkafka. Two of its reactions turn a
// broker's careless response into a violation:
//
//   - A success also acknowledges the partition's earlier batches; see CheckImpliedAcks.
//   - OUT_OF_ORDER_SEQUENCE_NUMBER for a pipelined batch bumps the epoch of all partitions, which
//     duplicates every batch that is stored but not acknowledged.
type idempotentProducer struct {
	*Client
	id           int64
	epoch        int16
	next         map[Partition]int32 // sequence numbers
	maxSendPause time.Duration       // between pipelined batches, until the faults are healed
}

func (c *Client) newIdempotentProducer(id int64) *idempotentProducer {
	return &idempotentProducer{Client: c, id: id, next: make(map[Partition]int32)}
}

// RunIdempotentProducer pipelines batches to one partition at a time, and retries them in order
// until they are acknowledged.
func RunIdempotentProducer(c *Client) {
	w := c.World
	c.runIdempotentProducer(0, func(p *idempotentProducer) (window []*pendingBatch) {
		at := w.randomUncompactedPartition()
		for range 1 + w.RandIntN(4) {
			window = append(window, p.nextBatch(at))
		}
		return window
	})
}

// RunSlowIdempotentProducer pipelines batches to two partitions, with pauses during which it reads
// no responses. The cause of a rejection can therefore end before the next batch arrives.
func RunSlowIdempotentProducer(c *Client) {
	w := c.World
	c.runIdempotentProducer(maxSlowSendPause, func(p *idempotentProducer) (window []*pendingBatch) {
		partitions := []Partition{w.randomUncompactedPartition(), w.randomUncompactedPartition()}
		for range maxInFlight {
			window = append(window, p.nextBatch(partitions[w.RandIntN(len(partitions))]))
		}
		return window
	})
}

// runIdempotentProducer sends one window of batches after another until the workload stops.
func (c *Client) runIdempotentProducer(
	maxSendPause time.Duration, nextWindow func(*idempotentProducer) []*pendingBatch,
) {
	w := c.World
	for !w.Stopping {
		id, ok := c.initProducerID()
		if !ok {
			c.SleepUpTo(w.ThinkTime())
			continue
		}

		p := c.newIdempotentProducer(id)
		p.maxSendPause = maxSendPause
		for !w.Stopping {
			p.sendUntilAcked(nextWindow(p))
			c.SleepUpTo(w.ThinkTime())
		}
	}
}

// nextBatch builds the producer's next batch for a partition.
func (p *idempotentProducer) nextBatch(at Partition) *pendingBatch {
	b := p.NewBatch(at, true)
	p.assignSequence(b)
	return b
}

func (p *idempotentProducer) assignSequence(b *pendingBatch) {
	b.batch.SetProducer(p.id, p.epoch, p.next[b.partition])
	p.next[b.partition] += int32(len(b.records))
}

// sendUntilAcked retries a window of batches until all are acknowledged, and returns false if the
// workload stops first.
func (p *idempotentProducer) sendUntilAcked(window []*pendingBatch) bool {
	w := p.World
	for tries := 0; len(window) > 0; tries++ {
		if w.Stopping && tries > 20 {
			return false
		}

		for _, b := range window {
			b.call = nil
		}
		for i, b := range window {
			if i > 0 && p.maxSendPause > 0 && !w.Healed {
				p.SleepUpTo(p.maxSendPause)
			}
			if !p.sendAfter(window[:i], b) {
				break
			}
		}

		window = p.awaitAcks(window)
		if len(window) == 0 {
			return true
		}

		if w.OneIn(8) && !w.Stopping {
			p.SleepUpTo(45 * time.Second) // simulate a long client pause
		}
		p.SleepUpTo(200 * time.Millisecond)
	}
	return true
}

// sendAfter pipelines b after the batches in flight, and reports whether it was sent. A client
// whose leader or connection has changed starts again with the partition's oldest batch instead.
func (p *idempotentProducer) sendAfter(inFlight []*pendingBatch, b *pendingBatch) bool {
	if i := slices.IndexFunc(inFlight, b.hasSamePartition); i >= 0 {
		leader, ok := p.Leaders[b.partition]
		if !ok || p.connect(leader) != inFlight[i].call.conn {
			return false
		}
	}
	return p.SendBatch(b)
}

func (b *pendingBatch) hasSamePartition(other *pendingBatch) bool {
	return b.partition == other.partition
}

// awaitAcks reads the responses to a window of batches and returns the unacknowledged batches. All
// batches before the window were acknowledged, so a sequence error for a partition's oldest batch
// indicates data loss.
func (p *idempotentProducer) awaitAcks(window []*pendingBatch) (unacked []*pendingBatch) {
	w := p.World
	needsNewEpoch := false
	for _, b := range window {
		if b.call == nil {
			unacked = append(unacked, b)
			continue
		}

		o := p.AwaitProduce(b)
		if o.Err == nil && o.Code == 0 {
			for _, earlier := range unacked {
				if b.hasSamePartition(earlier) {
					w.impliedAcks = append(w.impliedAcks, earlier)
				}
			}
			unacked = slices.DeleteFunc(unacked, b.hasSamePartition)
			w.RecordAck(b, o.Base)
			continue
		}

		isOldest := !slices.ContainsFunc(unacked, b.hasSamePartition)
		switch {
		case o.Err != nil || isRetriable(o.Code):
		case isOldest:
			w.ReportViolation(world.NoDataLoss, "%s got %v for the next batch in sequence",
				p.name, kerr.ErrorForCode(o.Code))
		case o.Code == kerr.OutOfOrderSequenceNumber.Code:
			needsNewEpoch = true
		}
		unacked = append(unacked, b)
	}

	if needsNewEpoch {
		p.bumpEpoch(unacked)
	}
	return unacked
}

// bumpEpoch starts every partition again at sequence 0, beginning with the unacknowledged batches.
func (p *idempotentProducer) bumpEpoch(unacked []*pendingBatch) {
	p.epoch++
	clear(p.next)
	for _, b := range unacked {
		p.assignSequence(b)
	}
}
