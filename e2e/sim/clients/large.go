package clients

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
)

// LargeTopic takes batches of more bytes than an entry of a log does.
const LargeTopic = "large"

// LargeProducer writes batches of about the sizes at which something changes: what a message
// between nodes holds, what entries that hold several requests hold, what an entry may hold at
// most. What is too large is refused; nobody else notices.
func LargeProducer(c *Client) {
	w := c.World
	for n := 0; !w.Quiet; n++ {
		size := []int{4 << 10, 64 << 10, 1 << 20, 1 << 20}[w.RandIntN(4)]
		if n == 1 {
			size = storage.MaxEntryBytes // once in a world: it takes its time to be made
		}
		size += 64 - w.RandIntN(128)
		p := &sending{at: Partition{LargeTopic, 0}, batch: batch.Build([]batch.Record{{Timestamp: w.Now.Time().UnixMilli(), Value: make([]byte, size)}})}
		if c.Ship(p) {
			o := c.largeOutcome(p)
			w.Tracef(w.Clients, "a batch of %d bytes: %+v", len(p.batch), o)
			if o.Noted == nil && o.Code == 0 && size > storage.MaxEntryBytes {
				w.ReportViolation(world.NoDataLoss, "a batch of %d bytes was acknowledged, an entry takes %d", size, storage.MaxEntryBytes)
			}
		}
		c.SleepUpTo(10 * w.Think())
	}
}

// largeOutcome is outcome for what may be too large.
func (c *Client) largeOutcome(p *sending) outcome {
	o := c.told(p)
	if o.Noted == nil && o.Code != kerr.MessageTooLarge.Code {
		c.mustInvite(o.Code)
	}
	return o
}
