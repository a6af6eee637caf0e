package raft

import "testing"

// A single record costs one append and one response per follower. Followers receive the commit
// index with the next append or heartbeat, or immediately if they have readers.
func TestCommitOnlyAppendIsDeferred(t *testing.T) {
	hasReaders := false
	g := newBenchGroup(t, func() bool { return hasReaders })
	propose := func() int {
		g.sent = 0
		if _, ok := g.members[1].Propose([]byte("x")); !ok {
			t.Fatal("proposal dropped")
		}
		g.stabilize(1)
		return g.sent
	}
	lagging := func() int {
		n := 0
		for _, m := range g.members {
			if m.Status().Applied < g.members[1].Status().Applied {
				n++
			}
		}
		return n
	}

	// Without readers, the followers do not learn of the commit until the next heartbeat.
	propose()
	if got := propose(); got != 4 {
		t.Errorf("got %d messages for one record, want 4", got)
	}
	if got := lagging(); got != 2 {
		t.Errorf("got %d lagging followers before a heartbeat, want 2", got)
	}

	for range HeartbeatTicks {
		g.members[1].Tick()
	}
	g.stabilize(1)
	if got := lagging(); got != 0 {
		t.Errorf("got %d lagging followers after a heartbeat, want 0", got)
	}

	// With readers, they learn of it immediately. The first round reports the readers.
	hasReaders = true
	for range 2 {
		propose()
		if got := lagging(); got != 0 {
			t.Errorf("got %d lagging followers with readers, want 0", got)
		}
	}

	hasReaders = false
	propose()
	if got := propose(); got != 4 {
		t.Errorf("got %d messages after the last reader left, want 4", got)
	}
}
