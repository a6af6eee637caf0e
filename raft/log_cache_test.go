package raft

import "testing"

func TestFollowersDoNotCacheAppliedEntries(t *testing.T) {
	g := newSimGroup(t, 1, false)

	for range 5000 {
		g.step(true)
	}
	g.heal()

	for _, m := range g.members {
		if r := m.replica; r.role != Leader && r.log.hasCachedThrough(r.applied.Index) {
			t.Errorf("replica %d caches %d entries, want none", m.id, len(r.log.cache))
		}
	}
}
