package raft

import "testing"

// Only followers without readers mark their writes as cold.
func TestWritesAreColdOnFollowersWithoutReaders(t *testing.T) {
	for _, hasReaders := range []bool{false, true} {
		g := newSimGroup(t, 1, false)
		g.readerPeriod = 0
		if hasReaders {
			g.readerPeriod = 1 << 40
		}
		g.runUntilIdle()

		for _, m := range g.members {
			g.propose(m)
			g.processReady(m)
		}

		// Inspect the queued writes until every member has submitted one.
		seen := map[*member]bool{}
		for steps := 0; len(seen) < len(g.members); steps++ {
			for _, m := range g.members {
				for _, a := range m.queue {
					seen[m] = true
					role := m.replica.Status().Role
					if want := role != Leader && !hasReaders; a.Cold != want {
						t.Fatalf("%s, readers %t: got Cold = %t, want %t", roleNames[role], hasReaders, a.Cold, want)
					}
				}
			}

			g.step(false)
			if steps > 100_000 {
				t.Fatalf("%d members submitted a write, want %d", len(seen), len(g.members))
			}
		}
	}
}
