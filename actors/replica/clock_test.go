package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
)

// turns is a clock with readings that a test can predict: each turn begins at the moment it is
// told.
func turns() (*latencyTracker, *latency.Recorder, func(latency.Timestamp)) {
	s := &latency.Recorder{}
	c := &latencyTracker{stages: s}
	return c, s, func(at latency.Timestamp) { c.batchStart = at }
}

func TestClockFollowsProposals(t *testing.T) {
	c, s, turn := turns()
	turn(1000)
	c.onRequestDequeued(&Records{sent: 400})
	c.onRequestDequeued(&Records{}) // not sent by a Ref
	c.onWriteSubmitted(7, plainWrite)
	c.onProposed(7, [][]byte{make([]byte, 30), make([]byte, 12)})
	turn(2000)
	c.onWriteSubmitted(9, plainWrite)
	c.onProposed(9, [][]byte{make([]byte, 1)})
	turn(5000)
	c.onWriteDurable()
	c.onApplied(7)
	turn(8000)
	c.onWriteDurable()
	turn(8100)
	c.onApplied(9)
	if got := s.Queue.Read(); got.Count != 1 || got.Sum != 600 {
		t.Errorf("queue: %+v, want one of 600", got)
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
		t.Errorf("it still holds %d writes and %d proposals", len(c.writes), len(c.proposals))
	}
}

func TestClockForgetsWhatADeposedLeaderProposed(t *testing.T) {
	c, s, turn := turns()
	turn(1)
	c.onWriteSubmitted(3, plainWrite)
	c.onProposed(3, nil)
	c.onLeadershipLost()
	c.onWriteDurable()
	c.onApplied(3)
	if got := s.Replicate.Read(); got.Count != 0 {
		t.Errorf("replicate: %+v, want nothing: the entry may be another leader's", got)
	}
}

func TestClockWithoutStages(t *testing.T) {
	var c latencyTracker
	c.beginBatch()
	c.onRequestDequeued(&Records{sent: 1})
	c.onWriteSubmitted(1, plainWrite)
	c.onProposed(1, nil)
	c.onWriteDurable()
	c.onApplied(1)
	if len(c.writes)+len(c.proposals) != 0 {
		t.Error("a clock without stages holds on to something")
	}
}
