package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func newScriptWithOpenTxn() *script {
	s := newScript()
	s.init("a", None, None, 60_000, 4)
	s.flushWrites()
	s.coordinator.AddPartitions(s.now, AddPartitionsRequest{"a", 1, 0, 0, []Topic{{"t", []int32{0}}}, 0},
		func(*kerr.Error) {})
	s.flushWrites()
	return s
}

func (s *script) requireState(t *testing.T, want string) {
	t.Helper()
	s.flushWrites()
	if got := s.coordinator.Describe("a").State; got != want {
		t.Fatalf("got state %s, want %s", got, want)
	}
}

func TestPauseDelaysCommitUntilResume(t *testing.T) {
	for _, version := range []int16{4, 5} {
		s := newScriptWithOpenTxn()
		if !s.coordinator.PauseCommits(s.now, "x") {
			t.Fatal("the pause waits for an ongoing transaction")
		}
		s.end("a", 1, 0, true, version)
		if s.coordinator.ResumeCommits(s.now, "other") {
			t.Fatal("another token ended the pause")
		}
		s.requireState(t, "Ongoing")
		if !s.coordinator.ResumeCommits(s.now, "x") {
			t.Fatal("the pause was interrupted")
		}
		s.requireState(t, "PrepareCommit")
		if s.coordinator.PauseCommits(s.now, "y") {
			t.Fatal("drained with unwritten markers")
		}
		if got := s.coordinator.PendingCommits(); len(got) != 1 || got[0].Topics[0].Name != "t" {
			t.Fatalf("got pending commits %v, want one for topic t", got)
		}
		if s.completeMarkers(); !s.coordinator.PauseCommits(s.now, "y") || s.coordinator.PendingCommits() != nil {
			t.Fatal("not drained after the markers were written")
		}
	}
}

func TestPauseAllowsAbort(t *testing.T) {
	s := newScriptWithOpenTxn()
	s.coordinator.PauseCommits(s.now, "x")
	s.end("a", 1, 0, false, 5)
	s.requireState(t, "PrepareAbort")
}

func TestPauseExpiresDespitePolling(t *testing.T) {
	s := newScriptWithOpenTxn()
	s.coordinator.PauseCommits(s.now, "x")
	s.advanceTime(MaxPauseMS - 1)
	s.coordinator.PauseCommits(s.now, "x")
	s.end("a", 1, 0, true, 5)
	s.requireState(t, "Ongoing")
	s.advanceTime(1)
	s.requireState(t, "PrepareCommit")
	if s.coordinator.ResumeCommits(s.now, "x") {
		t.Fatal("an expired pause was reported as intact")
	}
}
