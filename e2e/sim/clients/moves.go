package clients

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Fill appends at least the given number of bytes to a partition of a dedicated topic.
func (c *Client) Fill(p Partition, bytes int) {
	value := make([]byte, 32<<10)
	for bytes > 0 {
		record := batch.Record{Timestamp: c.World.Now.Time().UnixMilli(), Value: value}
		b := &pendingBatch{partition: p, batch: batch.Build([]batch.Record{record})}
		if c.SendBatch(b) {
			if o := c.AwaitProduce(b); o.Code == 0 && o.Err == nil {
				bytes -= len(value)
			}
		}
		c.SleepUpTo(50 * time.Millisecond)
	}
}

// DeleteAllRecords trims a partition of a dedicated topic to its high watermark. It retries until it succeeds.
func (c *Client) DeleteAllRecords(p Partition) {
	for {
		resp, err := c.Request(c.RandomNode(), c.newDeleteRecordsRequest(p, -1))
		if err == nil && resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode == 0 {
			return
		}
		c.SleepUpTo(100 * time.Millisecond)
	}
}
