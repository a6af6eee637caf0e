package replica

import (
	"cmp"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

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
func (t *latencyTracker) beginBatch() { t.batchStart = latency.Now() }

// onRequestDequeued records the time r spent in the mailbox.
func (t *latencyTracker) onRequestDequeued(r *AppendRequest) {
	if t.stages != nil && r.sent != 0 {
		t.stages.Queue.Record(r.sent.NanosUntil(t.batchStart))
	}
}

// onProposed records that entries through last were submitted to the transport and to storage.
func (t *latencyTracker) onProposed(last uint64, data [][]byte) {
	t.proposals = append(t.proposals, proposal{last: last, proposedAt: t.batchStart})
	if t.stages == nil {
		return
	}

	bytes := 0
	for _, d := range data {
		bytes += len(d)
	}
	t.stages.ProposalBytes.Record(int64(bytes))
	t.stages.Stage.Record(t.batchStart.NanosUntil(latency.Now()))
}

// onWriteSubmitted records a write after which the log ends at index last.
func (t *latencyTracker) onWriteSubmitted(last uint64, k writeKind) {
	t.writes = append(t.writes, pendingWrite{last: last, kind: k, submittedAt: t.batchStart})
}

// onWriteDurable completes the oldest pending write and returns its kind and submission time.
func (t *latencyTracker) onWriteDurable() (writeKind, latency.Timestamp) {
	if len(t.writes) == 0 {
		return plainWrite, 0
	}

	w := t.writes[0]
	t.writes = t.writes[1:]

	for i := range t.proposals {
		if p := &t.proposals[i]; p.durableAt == 0 && p.last <= w.last {
			p.durableAt = t.batchStart
		}
	}
	return w.kind, w.submittedAt
}

// onApplied records the latency of all proposals through index.
func (t *latencyTracker) onApplied(index uint64) {
	for len(t.proposals) > 0 && t.proposals[0].last <= index {
		if p := t.proposals[0]; t.stages != nil {
			// The followers can commit a proposal before it is durable here.
			t.stages.Replicate.Record(cmp.Or(p.durableAt, t.batchStart).NanosUntil(t.batchStart))
			t.stages.Apply.Record(t.batchStart.NanosUntil(latency.Now()))
		}
		if t.metrics != nil {
			t.metrics.CommitLatency.Record(t.proposals[0].proposedAt.NanosUntil(latency.Now()))
		}

		t.proposals = t.proposals[1:]
	}
}

// onLeadershipLost discards pending proposals, whose outcome depends on the next leader.
func (t *latencyTracker) onLeadershipLost() { t.proposals = nil }
