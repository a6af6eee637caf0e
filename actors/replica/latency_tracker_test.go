package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

// newTestTracker returns a tracker, its recorder and a function that sets the batch start time.
func newTestTracker() (*latencyTracker, *latency.Recorder, func(latency.Timestamp)) {
	s := &latency.Recorder{}
	c := &latencyTracker{stages: s}
	return c, s, func(at latency.Timestamp) { c.batchStart = at }
}

func TestLatencyTrackerRecordsStages(t *testing.T) {
	c, s, setBatchStart := newTestTracker()

	// Two mailbox batches propose entries.
	setBatchStart(1000)
	c.onRequestDequeued(&AppendRequest{sent: 400})
	c.onRequestDequeued(&AppendRequest{}) // not sent by a Ref
	c.onWriteSubmitted(7, plainWrite)
	c.onProposed(7, [][]byte{make([]byte, 30), make([]byte, 12)})
	setBatchStart(2000)
	c.onWriteSubmitted(9, plainWrite)
	c.onProposed(9, [][]byte{make([]byte, 1)})

	// The first proposal is applied as soon as it is durable, and the second 100 later.
	setBatchStart(5000)
	c.onWriteDurable()
	c.onApplied(7)
	setBatchStart(8000)
	c.onWriteDurable()
	setBatchStart(8100)
	c.onApplied(9)

	checkEqual(t, "queue samples", s.Queue.Read().Count, 1)
	checkEqual(t, "queue latency", s.Queue.Read().Sum, 600)
	checkEqual(t, "proposal size samples", s.ProposalBytes.Read().Count, 2)
	checkEqual(t, "proposed bytes", s.ProposalBytes.Read().Sum, 30+12+1)
	checkEqual(t, "replication samples", s.Replicate.Read().Count, 2)
	checkEqual(t, "replication latency", s.Replicate.Read().Sum, 100)
	checkEqual(t, "apply samples", s.Apply.Read().Count, 2)
	checkEqual(t, "pending writes", len(c.writes), 0)
	checkEqual(t, "pending proposals", len(c.proposals), 0)
}

func TestLatencyTrackerDropsProposalsOnLeadershipLoss(t *testing.T) {
	c, s, setBatchStart := newTestTracker()
	setBatchStart(1)
	c.onWriteSubmitted(3, plainWrite)
	c.onProposed(3, nil)

	c.onLeadershipLost()
	c.onWriteDurable()
	c.onApplied(3)

	if got := s.Replicate.Read(); got.Count != 0 {
		t.Errorf("replicate: got %+v, want no samples after leadership loss", got)
	}
}

func TestLatencyTrackerWithoutStages(t *testing.T) {
	var c latencyTracker

	c.beginBatch()
	c.onRequestDequeued(&AppendRequest{sent: 1})
	c.onWriteSubmitted(1, plainWrite)
	c.onProposed(1, nil)
	c.onWriteDurable()
	c.onApplied(1)

	checkEqual(t, "pending writes", len(c.writes), 0)
	checkEqual(t, "pending proposals", len(c.proposals), 0)
}
