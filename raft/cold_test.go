package raft

import "testing"

// Only followers without readers mark their writes as cold.
func TestWritesAreColdOnFollowersWithoutReaders(t *testing.T) {
	for _, read := range []bool{false, true} {
		w := newSimGroup(t, 1, false)
		if w.readerPeriod = 0; read {
			w.readerPeriod = 1 << 40
		}
		w.runUntilIdle()
		for _, m := range w.members {
			w.propose(m)
			w.processReady(m)
		}
		seen := map[*member]bool{}
		for steps := 0; len(seen) < len(w.members); steps++ {
			for _, m := range w.members {
				for _, a := range m.queue {
					seen[m] = true
					if role := m.replica.Status().Role; a.Cold != (role != Leader && !read) {
						t.Fatalf("follower reads %v, role %v: unexpected Cold = %v", read, role, a.Cold)
					}
				}
			}
			if w.step(false); steps > 100_000 {
				t.Fatalf("only %d members submitted a write", len(seen))
			}
		}
	}
}
