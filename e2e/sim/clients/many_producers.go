package clients

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// producersPerClient is the number of producer IDs used by RunManyProducers.
const producersPerClient = 60

// lastSent is a producer's last batch in a partition.
type lastSent struct {
	batch *pendingBatch
	base  int64
}

// RunManyProducers runs many mostly idle idempotent producers. Each occasionally resends its last
// batch, as after a lost response.
func RunManyProducers(c *Client) {
	w := c.World
	sent := map[int64]map[Partition]*lastSent{}
	var producers []*idempotentProducer
	for !w.Stopping {
		if len(producers) < producersPerClient {
			if id, ok := c.initProducerID(); ok {
				producers = append(producers, c.newIdempotentProducer(id))
				sent[id] = map[Partition]*lastSent{}
			}
		}
		if len(producers) == 0 {
			c.SleepUpTo(w.ThinkTime())
			continue
		}

		p := producers[w.RandIntN(len(producers))]
		at := w.randomMainPartition()
		last := sent[p.id][at]
		switch {
		case last == nil:
			sent[p.id][at] = &lastSent{}
			p.sendNext(sent[p.id][at], at)
		case w.OneIn(2) && last.batch != nil:
			c.resendLastBatch(last)
		default:
			p.sendNext(last, at)
		}

		c.SleepUpTo(w.ThinkTime() / 4)
	}
}

// sendNext sends the next batch of a producer until it is acknowledged.
func (p *idempotentProducer) sendNext(last *lastSent, at Partition) {
	b := p.nextBatch(at)

	last.batch = nil
	if p.sendUntilAcked([]*pendingBatch{b}) {
		last.batch = b
		last.base = p.World.History.Sends[b.records[0]].Offset
	}
}

// resendLastBatch resends an acknowledged batch and verifies that it gets the original offset.
func (c *Client) resendLastBatch(last *lastSent) {
	p := last.batch
	if !c.SendBatch(p) {
		return
	}

	o := c.AwaitProduce(p)
	switch {
	case o.Err != nil || (o.Code != 0 && isRetriable(o.Code)):
		// A fault explains the failure, so there is no offset to compare.
	case o.Code != 0:
		c.World.ReportViolation(world.NoDataLoss, "%s resent the batch at %s-%d offset %d and got %v",
			c.name, p.partition.Topic, p.partition.Number, last.base, kerr.ErrorForCode(o.Code))
	case o.Base != last.base:
		c.World.ReportViolation(world.NoDataLoss, "%s resent the batch at %s-%d offset %d and got offset %d",
			c.name, p.partition.Topic, p.partition.Number, last.base, o.Base)
	}
}
