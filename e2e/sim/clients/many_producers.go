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
	next  int32 // sequence number
}

// RunManyProducers runs many mostly idle idempotent producers. Each occasionally resends its last
// batch, as after a lost response.
func RunManyProducers(c *Client) {
	w := c.World
	sent := map[int64]map[Partition]*lastSent{}
	var ids []int64
	for !w.Stopping {
		if len(ids) < producersPerClient {
			if id, ok := c.initProducerID(); ok {
				ids = append(ids, id)
				sent[id] = map[Partition]*lastSent{}
			}
		}
		if len(ids) == 0 {
			c.SleepUpTo(w.ThinkTime())
			continue
		}

		id := ids[w.RandIntN(len(ids))]
		at := w.randomMainPartition()
		last := sent[id][at]
		switch {
		case last == nil:
			sent[id][at] = &lastSent{}
			c.sendNext(id, sent[id][at], at)
		case w.OneIn(2) && last.batch != nil:
			c.resendLastBatch(last)
		default:
			c.sendNext(id, last, at)
		}

		c.SleepUpTo(w.ThinkTime() / 4)
	}
}

// sendNext sends the next batch of a producer until it is acknowledged.
func (c *Client) sendNext(id int64, last *lastSent, at Partition) {
	p := c.NewBatch(at, true)
	p.batch.SetProducer(id, 0, last.next)
	last.next += int32(len(p.records))

	last.batch = nil
	if c.sendUntilAcked([]*pendingBatch{p}) {
		last.batch = p
		last.base = c.World.History.Sends[p.records[0]].Offset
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
