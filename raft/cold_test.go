package raft

import "testing"

// Entries are cold where nobody reads them: at followers, unless consumers come there.
func TestEntriesAreColdWhereNobodyReads(t *testing.T) {
	for _, read := range []bool{false, true} {
		w := newWorld(t, 1, false)
		if w.read = 0; read {
			w.read = 1 << 40
		}
		w.quiet()
		for _, m := range w.members {
			w.propose(m)
			w.settle(m)
		}
		seen := map[*member]bool{}
		for steps := 0; len(seen) < len(w.members); steps++ {
			for _, m := range w.members {
				for _, a := range m.queue {
					seen[m] = true
					if role := m.replica.Status().Role; a.Cold != (role != Leader && !read) {
						t.Fatalf("read at followers: %v; a write of one whose role is %v is cold: %v", read, role, a.Cold)
					}
				}
			}
			if w.step(false); steps > 100_000 {
				t.Fatalf("%d members have written", len(seen))
			}
		}
	}
}
