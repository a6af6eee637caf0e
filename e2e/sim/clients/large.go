package clients

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
)

// LargeTopic is configured to allow batches larger than the maximum log entry.
const LargeTopic = "large"

// RunLargeProducer writes batches near the size limits for peer messages, merged entries and single
// entries. Oversized batches must be rejected without affecting other clients.
func RunLargeProducer(c *Client) {
	w := c.World
	for n := 0; !w.Stopping; n++ {
		size := []int{4 << 10, 64 << 10, 1 << 20, 1 << 20}[w.RandIntN(4)]
		if n == 1 {
			size = storage.MaxEntryBytes // only once per run, because it is expensive to build
		}
		size += 64 - w.RandIntN(128)

		p := &pendingBatch{
			partition: Partition{Topic: LargeTopic, Number: 0},
			batch:     batch.Build([]batch.Record{{Timestamp: w.Now.Time().UnixMilli(), Value: make([]byte, size)}}),
		}
		if c.SendBatch(p) {
			o := c.awaitLargeProduce(p)
			w.Tracef(w.Clients, "a batch of %d bytes: %+v", len(p.batch), o)
			if o.Err == nil && o.Code == 0 && size > storage.MaxEntryBytes {
				w.ReportViolation(world.NoDataLoss,
					"batch of %d bytes was acknowledged, but the maximum entry size is %d", size, storage.MaxEntryBytes)
			}
		}

		c.SleepUpTo(10 * w.ThinkTime())
	}
}

// awaitLargeProduce is like AwaitProduce but also allows MESSAGE_TOO_LARGE.
func (c *Client) awaitLargeProduce(p *pendingBatch) produceResult {
	o := c.awaitProduceUnchecked(p)
	if o.Err == nil && o.Code != kerr.MessageTooLarge.Code {
		c.checkProduceError(o.Code)
	}
	return o
}
