package clients

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// producersEach is how many producers of its own a client of many has.
const producersEach = 60

// lastSent is a producer's last batch in a partition.
type lastSent struct {
	sending *sending
	base    int64
	next    int32 // sequence number
}

// ManyProducers has many idempotent producers, each of which is silent for long. They send their
// last batch again now and then, as whoever did not get the answer does, and are told where it is.
func ManyProducers(c *Client) {
	w := c.World
	sent := map[int64]map[Partition]*lastSent{}
	var ids []int64
	for !w.Quiet {
		if len(ids) < producersEach {
			if id, ok := c.producerID(); ok {
				ids, sent[id] = append(ids, id), map[Partition]*lastSent{}
			}
		}
		if len(ids) == 0 {
			c.SleepUpTo(w.Think())
			continue
		}
		id, at := ids[w.RandIntN(len(ids))], w.aMain()
		last := sent[id][at]
		switch {
		case last == nil:
			sent[id][at] = &lastSent{}
			c.sendNext(id, sent[id][at], at)
		case w.OneIn(2) && last.sending != nil:
			c.sendAgain(last)
		default:
			c.sendNext(id, last, at)
		}
		c.SleepUpTo(w.Think() / 4)
	}
}

// sendNext sends the next batch of a producer until it is acknowledged.
func (c *Client) sendNext(id int64, last *lastSent, at Partition) {
	p := c.Pack(at, true)
	p.batch.SetProducer(id, 0, last.next)
	last.next += int32(len(p.records))
	last.sending = nil
	if c.deliver([]*sending{p}) {
		last.sending, last.base = p, c.World.History.Sends[p.records[0]].Offset
	}
}

// sendAgain sends a batch that was acknowledged once more.
func (c *Client) sendAgain(last *lastSent) {
	p := last.sending
	if !c.Ship(p) {
		return
	}
	o := c.Outcome(p)
	switch {
	case o.Noted != nil || o.Code != 0 && isRetriable(o.Code):
	case o.Code != 0:
		c.World.ReportViolation(world.NoDataLoss, "%s repeats a batch of %s-%d that is at offset %d, and is told %v", c.name, p.at.Topic, p.at.Number, last.base, kerr.ErrorForCode(o.Code))
	case o.Base != last.base:
		c.World.ReportViolation(world.NoDataLoss, "%s repeats a batch of %s-%d that is at offset %d, and is told offset %d", c.name, p.at.Topic, p.at.Number, last.base, o.Base)
	}
}
