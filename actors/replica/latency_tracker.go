package replica

import "github.com/troupe-mq/troupe/actors/instrument/latency"

// latencyTracker measures the latency of each stage of a leader's proposals. It is owned by the
// actor. Stage latencies are not recorded if stages is nil.
type latencyTracker struct {
	stages     *latency.Recorder
	batchStart latency.Timestamp // start of the current mailbox batch
	writes     []pendingWrite    // not yet durable, oldest first
	metrics    *Metrics
	proposals  []proposal // not yet applied, oldest first
}

// pendingWrite is a write submitted to the group commit writer.
type pendingWrite struct {
	last        uint64 // last log index after the write
	kind        writeKind
	submittedAt latency.Timestamp // start of the submitting mailbox batch
}

// proposal tracks the entries proposed in one mailbox batch.
type proposal struct {
	last       uint64            // index of the last entry
	proposedAt latency.Timestamp // start of the proposing mailbox batch
	durableAt  latency.Timestamp // time local durability was reported, or 0
}

// beginBatch records the start time of a mailbox batch.
func (c *latencyTracker) beginBatch() { c.batchStart = latency.Now() }

// onRequestDequeued records the time r spent in the mailbox.
func (c *latencyTracker) onRequestDequeued(r *AppendRequest) {
	if c.stages != nil && r.sent != 0 {
		c.stages.Queue.Record(r.sent.NanosUntil(c.batchStart))
	}
}

// onProposed records that entries through last were submitted to the transport and to storage.
func (c *latencyTracker) onProposed(last uint64, data [][]byte) {
	c.proposals = append(c.proposals, proposal{last: last, proposedAt: c.batchStart})
	if c.stages == nil {
		return
	}
	n := 0
	for _, d := range data {
		n += len(d)
	}
	c.stages.ProposalBytes.Record(int64(n))
	c.stages.Stage.Record(c.batchStart.NanosUntil(latency.Now()))
}

// onWriteSubmitted records a write after which the log ends at index last.
func (c *latencyTracker) onWriteSubmitted(last uint64, k writeKind) {
	c.writes = append(c.writes, pendingWrite{last, k, c.batchStart})
}

// onWriteDurable completes the oldest pending write and returns its kind and submission time.
func (c *latencyTracker) onWriteDurable() (writeKind, latency.Timestamp) {
	if len(c.writes) == 0 {
		return plainWrite, 0
	}
	w := c.writes[0]
	c.writes = c.writes[1:]
	for i := range c.proposals {
		if p := &c.proposals[i]; p.durableAt == 0 && p.last <= w.last {
			p.durableAt = c.batchStart
		}
	}
	return w.kind, w.submittedAt
}

// onApplied records the latency of all proposals through index.
func (c *latencyTracker) onApplied(index uint64) {
	for len(c.proposals) > 0 && c.proposals[0].last <= index {
		if p := c.proposals[0]; c.stages != nil && p.durableAt != 0 {
			c.stages.Replicate.Record(p.durableAt.NanosUntil(c.batchStart))
			c.stages.Apply.Record(c.batchStart.NanosUntil(latency.Now()))
		}
		if c.metrics != nil {
			c.metrics.CommitLatency.Record(c.proposals[0].proposedAt.NanosUntil(latency.Now()))
		}
		c.proposals = c.proposals[1:]
	}
}

// onLeadershipLost discards pending proposals, whose outcome depends on the next leader.
func (c *latencyTracker) onLeadershipLost() { c.proposals = nil }
