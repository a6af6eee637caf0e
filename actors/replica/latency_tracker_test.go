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
	setBatchStart(1000)
	c.onRequestDequeued(&AppendRequest{sent: 400})
	c.onRequestDequeued(&AppendRequest{}) // not sent by a Ref
	c.onWriteSubmitted(7, plainWrite)
	c.onProposed(7, [][]byte{make([]byte, 30), make([]byte, 12)})
	setBatchStart(2000)
	c.onWriteSubmitted(9, plainWrite)
	c.onProposed(9, [][]byte{make([]byte, 1)})
	setBatchStart(5000)
	c.onWriteDurable()
	c.onApplied(7)
	setBatchStart(8000)
	c.onWriteDurable()
	setBatchStart(8100)
	c.onApplied(9)
	if got := s.Queue.Read(); got.Count != 1 || got.Sum != 600 {
		t.Errorf("got queue latency %+v, want one sample of 600", got)
	}
	if got := s.ProposalBytes.Read(); got.Count != 2 || got.Sum != 43 {
		t.Errorf("bytes: %+v, want 42 and 1", got)
	}
	if got := s.Replicate.Read(); got.Count != 2 || got.Sum != 100 {
		t.Errorf("replicate: %+v, want 0 and 100", got)
	}
	if got := s.Apply.Read(); got.Count != 2 {
		t.Errorf("apply: %+v, want two", got)
	}
	if len(c.writes)+len(c.proposals) != 0 {
		t.Errorf("got %d pending writes and %d proposals, want 0", len(c.writes), len(c.proposals))
	}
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
	if len(c.writes)+len(c.proposals) != 0 {
		t.Error("tracker leaked pending writes or proposals")
	}
}
