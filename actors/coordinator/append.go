package coordinator

import (
	"cmp"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// flushWrites appends the pending writes in order, in batches that fit in a log entry.
func (c *coordinator[C]) flushWrites() {
	batchBytes := cmp.Or(c.kind.BatchBytes, defaultBatchBytes)
	for _, writes := range coordination.SplitIntoBatches(c.machine.TakeWrites(), batchBytes) {
		c.appendBatch(writes)
	}
}

func (c *coordinator[C]) appendBatch(writes []*coordination.Write) {
	gen := c.generation
	count := len(writes)
	sentAt := c.options.Runtime.Now()

	c.ref.Append(&replica.AppendRequest{
		Batches: buildBatch(writes, c.now()),
		Epoch:   c.epoch,
		Done: func(a replica.AppendResult) {
			c.send(&appendResult{generation: gen, sentAt: sentAt, writes: count, err: a.Err})
		},
	})
}

// buildBatch encodes writes, which must have the same producer, as one record batch.
func buildBatch(writes []*coordination.Write, timestamp int64) batch.Batch {
	var records []batch.Record
	for _, w := range writes {
		for _, r := range w.Records {
			records = append(records, batch.Record{
				Timestamp: timestamp, Key: r.Key, Value: r.Value, Headers: EncodeOwner(r.Owner),
			})
		}
	}

	b := batch.Build(records)
	if p := writes[0].Producer; p != coordination.NoProducer {
		b.SetProducer(p.ID, p.Epoch, batch.NoSequence)
		b.SetTransaction(p.Transactional, p.Control)
	}
	return b
}

// producerOf returns the producer fields of b.
func producerOf(b batch.Batch) coordination.Producer {
	return coordination.Producer{
		ID:            b.ProducerID(),
		Epoch:         b.ProducerEpoch(),
		Transactional: b.Transactional(),
		Control:       b.Control(),
	}
}

// onAppendResult reports committed writes to the state machine in log order. A failure reloads the
// state from the log.
func (c *coordinator[C]) onAppendResult(m *appendResult) {
	if m.generation != c.generation {
		return
	}
	if m.err == nil {
		c.renewLease(m.sentAt)
		c.machine.Committed(c.now(), m.writes)
		return
	}

	// The failed write is already applied, and later requests may have built on it. An undo log
	// would also have to cover waiting requests and sessions, so the state is rebuilt from the log
	// instead (ADR 18).
	c.options.Logger.Warn("coordinator write failed; reloading state from the log",
		"kind", c.kind.Name, "partition", c.partition, "error", m.err)
	c.abandon(m.err)
	c.lastFailure = c.options.Runtime.Now()
	c.syncWithLeadership()
}
