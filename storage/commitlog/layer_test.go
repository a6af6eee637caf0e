package commitlog

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// That entries are cold is not stored in the log, and comes to Badger all the same: as the newest
// append of their replica says it.
func TestALayerKnowsWhatIsCold(t *testing.T) {
	s, states := begun(t)
	state := states[0]
	for _, cold := range []bool{true, false, true} {
		state.Last.Index++
		e := &raftpb.Entry{Index: new(state.Last.Index), Term: new(state.Last.Term), Data: []byte("a")}
		if err := s.Write([]storage.Append{{State: state, Entries: []*raftpb.Entry{e}, Cold: cold}}); err != nil {
			t.Fatal(err)
		}
		if all := s.fresh.appends(); len(all) != 1 || all[0].Cold != cold {
			t.Fatalf("after an append that is cold: %v, Badger would be given %+v", cold, all)
		}
	}
}

// Large entries among small writes go on to Badger in small layers, unless a write leaps beyond
// what is small. All else waits until its layer is full. Either way it outlives its process.
func TestLargeEntriesAreSettledEarly(t *testing.T) {
	for name, c := range map[string]struct{ small, writes, size, left int }{
		"too little":       {20, 1, smallEntry, 21},
		"enough":           {20, 2, smallEntry, 0},
		"few small writes": {2, 2, smallEntry, 4},
		"small entries":    {20, 2, smallEntry - 1, 22},
		"a leap":           {20, 1, 2*earlyBytes/replicas + 1, 21},
	} {
		s, states := begun(t)
		s.credit = mostCredit
		for range c.small {
			grow(t, s, states, 10)
		}
		for range c.writes {
			grow(t, s, states, c.size)
		}
		if s.fresh.writes != c.left {
			t.Errorf("%s: %d writes lie ahead of Badger, want %d", name, s.fresh.writes, c.left)
		}
		want := slices.Repeat([]uint64{states[0].Last.Index}, replicas)
		if ends, doubted := holds(t, killed(t, s), c.size); !slices.Equal(ends, want) || doubted > 0 {
			t.Errorf("%s: the logs end at %v, want %v; %d are suspect", name, ends, want, doubted)
		}
	}
}
