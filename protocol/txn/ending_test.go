package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A coordinator that takes over sends all markers of a transaction again. It is not over before
// they are written, whatever comes of those that the one before sent: by version 1 they would end
// the next transaction.
func TestOnlyOwnMarkersEndATransaction(t *testing.T) {
	s := newScript()
	s.init("a", None, None, 60_000, 4)
	s.settle()
	s.core.Add(s.now, Addition{"a", 1, 0, 0, []Topic{{"t", []int32{0}}}, 0}, func(err *kerr.Error) { s.say("add %s", name(err)) })
	s.settle()
	s.end("a", 1, 0, true, 4)
	s.settle()
	before := s.endings[0]
	s.restart()
	s.settle()
	s.core.Ended(s.now, before)
	s.settle()
	if is := s.core.Describe("a").State; is != "PrepareCommit" {
		t.Fatalf("it is in state %s while its markers are under way", is)
	}
	s.marked()
	if is := s.core.Describe("a").State; is != "CompleteCommit" {
		t.Fatalf("it is in state %s after its markers are written", is)
	}
}

// Whoever ends a transaction is told the newest shard of its topics, also of one that was made
// again since it was added. The next transaction begins without.
func TestAnEndingTellsTheNewestShard(t *testing.T) {
	s := newScript()
	s.init("a", None, None, 60_000, 4)
	join := func(raftGroup uint64, verify bool) {
		s.settle()
		s.core.Join(s.now, Join{"a", 1, 0, "t", 0, verify, raftGroup, 0}, func(err *kerr.Error) {
			if err != nil {
				t.Error(err)
			}
		})
		s.settle()
	}
	ends := func(want uint64) {
		t.Helper()
		s.end("a", 1, 0, true, 4)
		s.settle()
		s.restart()
		s.settle()
		if got := s.endings[len(s.endings)-1].RaftGroup; got != want {
			t.Errorf("shard %d, want %d", got, want)
		}
		s.marked()
	}
	for _, verify := range []bool{false, true} {
		join(300, false)
		join(400, verify)
		join(350, verify)
		ends(400)
	}
	join(300, false)
	ends(300)
}
