package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A new coordinator resends all markers and must wait for its own writes. Under protocol V1, a late
// marker would end the next transaction.
func TestMarkersOfPreviousCoordinatorIgnored(t *testing.T) {
	s := newScript()
	s.init("a", None, None, 60_000, 4)
	s.flushWrites()
	s.coordinator.AddPartitions(s.now, AddPartitionsRequest{"a", 1, 0, 0, []Topic{{"t", []int32{0}}}, 0},
		func(err *kerr.Error) { s.printf("add %s", errorName(err)) })
	s.flushWrites()
	s.end("a", 1, 0, true, 4)
	s.flushWrites()
	before := s.markers[0]
	s.restart()
	s.flushWrites()
	s.coordinator.OnMarkersWritten(s.now, before)
	s.flushWrites()
	if state := s.coordinator.Describe("a").State; state != "PrepareCommit" {
		t.Fatalf("got state %s with markers in flight, want PrepareCommit", state)
	}
	s.completeMarkers()
	if state := s.coordinator.Describe("a").State; state != "CompleteCommit" {
		t.Fatalf("got state %s after writing markers, want CompleteCommit", state)
	}
}

// PendingMarkers carries the highest Raft group ID, including that of a recreated topic. The ID is
// reset for the next transaction.
func TestPendingMarkersCarryHighestRaftGroup(t *testing.T) {
	s := newScript()
	s.init("a", None, None, 60_000, 4)
	join := func(raftGroup uint64, verify bool) {
		s.flushWrites()
		s.coordinator.JoinPartition(s.now, JoinRequest{"a", 1, 0, "t", 0, verify, raftGroup, 0}, func(err *kerr.Error) {
			if err != nil {
				t.Error(err)
			}
		})
		s.flushWrites()
	}
	endAndCheck := func(want uint64) {
		t.Helper()
		s.end("a", 1, 0, true, 4)
		s.flushWrites()
		s.restart()
		s.flushWrites()
		if got := s.markers[len(s.markers)-1].RaftGroup; got != want {
			t.Errorf("got Raft group %d, want %d", got, want)
		}
		s.completeMarkers()
	}
	for _, verify := range []bool{false, true} {
		join(300, false)
		join(400, verify)
		join(350, verify)
		endAndCheck(400)
	}
	join(300, false)
	endAndCheck(300)
}
