package raft

import "testing"

// A single record costs one append and one response per follower. Followers receive the commit
// index with the next append or heartbeat, or immediately if they have readers.
func TestCommitOnlyAppendIsDeferred(t *testing.T) {
	read := false
	s := newBenchGroup(t, func() bool { return read })
	propose := func() int {
		s.sent = 0
		if _, ok := s.members[1].Propose([]byte("x")); !ok {
			t.Fatal("proposal dropped")
		}
		s.stabilize(1)
		return s.sent
	}
	lagging := func() int {
		n := 0
		for _, m := range s.members {
			if m.Status().Applied < s.members[1].Status().Applied {
				n++
			}
		}
		return n
	}
	propose()
	if n := propose(); n != 4 || lagging() != 2 {
		t.Errorf("got %d messages and %d lagging followers, want 4 and 2", n, lagging())
	}
	for range HeartbeatTicks {
		s.members[1].Tick()
	}
	if s.stabilize(1); lagging() != 0 {
		t.Errorf("got %d lagging followers after a heartbeat, want 0", lagging())
	}
	read = true
	for range 2 { // The first round reports the readers to the leader.
		if propose(); lagging() != 0 {
			t.Errorf("got %d lagging followers with readers, want 0", lagging())
		}
	}
	read = false
	if propose(); propose() != 4 {
		t.Errorf("got %d messages after the last reader left, want 4", s.sent)
	}
}
