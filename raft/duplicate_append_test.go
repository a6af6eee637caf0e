package raft

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// The leader receives one batch of the repeated rejections and acknowledgements caused by reordered
// and duplicated appends.
func TestReorderedResponsesDoNotAmplifyAppends(t *testing.T) {
	g := newBenchGroup(t, nil)
	leader := g.members[1]
	leader.Propose([]byte("x"))
	g.stabilize(1)
	match := leader.Status().Last

	for range 5 { // These appends are not delivered.
		leader.Propose([]byte("x"))
		if _, err := leader.Ready(); err != nil {
			t.Fatal(err)
		}
	}

	respond := func(index uint64, rejected bool) {
		m := &raftpb.Message{
			Type:  new(raftpb.MsgAppResp),
			From:  new(uint64(3)),
			To:    new(uint64(1)),
			Term:  new(leader.Status().Term),
			Index: new(index),
		}
		if rejected {
			m.Reject, m.RejectHint, m.LogTerm = new(true), new(match), new(leader.Status().Term)
		}
		if err := leader.Step(m); err != nil {
			t.Fatal(err)
		}
	}

	for range 20 {
		for n := range uint64(4) {
			respond(match+1+n, true)
		}
		respond(match, false)
	}
	fx, err := leader.Ready()
	if err != nil {
		t.Fatal(err)
	}

	if n := len(fx.Messages); n == 0 || n > 10 {
		t.Errorf("got %d messages for 100 redundant responses, want 1 to 10", n)
	}
}
