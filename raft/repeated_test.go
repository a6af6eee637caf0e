package raft

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// TestAnswersOutOfTurnMakeNoStorm hands a leader in one turn what a follower answers to whom
// appends came in another order than they were sent, and twice: refusals, and again and again the
// same entry that it has.
func TestAnswersOutOfTurnMakeNoStorm(t *testing.T) {
	s := newBenchGroup(t, nil)
	leader := s.members[1]
	leader.Propose([]byte("x"))
	s.stabilize(1)
	held := leader.Status().Last
	for range 5 { // the third hears of none
		leader.Propose([]byte("x"))
		if _, err := leader.Ready(); err != nil {
			t.Fatal(err)
		}
	}
	answer := func(index uint64, refused bool) {
		m := &raftpb.Message{Type: new(raftpb.MsgAppResp), From: new(uint64(3)), To: new(uint64(1)), Term: new(leader.Status().Term), Index: new(index)}
		if refused {
			m.Reject, m.RejectHint, m.LogTerm = new(true), new(held), new(leader.Status().Term)
		}
		if err := leader.Step(m); err != nil {
			t.Fatal(err)
		}
	}
	for range 20 {
		for n := range uint64(4) {
			answer(held+1+n, true)
		}
		answer(held, false)
	}
	fx, err := leader.Ready()
	if err != nil {
		t.Fatal(err)
	}
	if n := len(fx.Messages); n == 0 || n > 10 {
		t.Errorf("%d messages leave for 100 answers that say the same", n)
	}
}
