package wal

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

// Large entries among small writes go on to Badger in small layers, though not at once behind
// a leap. All else waits until its layer is full. Either way it outlives its process.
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

// A large batch goes on to Badger some writes later, also if it has filled its layer, and not after
// the same number on every node. It outlives its process before and after.
func TestNodesSettleALeapAtDifferentMoments(t *testing.T) {
	const size = 600 << 10 / replicas
	for name, small := range map[string]int{"in a small layer": 20, "that fills its layer": 215} {
		s, states := begun(t)
		survives := func(last int) {
			want := slices.Repeat([]uint64{states[0].Last.Index}, replicas)
			if ends, doubted := holds(t, killed(t, s), last); !slices.Equal(ends, want) || doubted > 0 {
				t.Errorf("%s: the logs end at %v, want %v; %d are suspect", name, ends, want, doubted)
			}
		}
		s.credit = mostCredit
		for range small {
			grow(t, s, states, 3000) // three blocks
		}
		grow(t, s, states, size)
		if s.fresh.writes != small+1 || small > 20 && s.fresh.bytes <= layerBytes {
			t.Fatalf("%s: %d writes of %d bytes lie ahead of Badger", name, s.fresh.writes, s.fresh.bytes)
		}
		survives(size)
		after := 0
		for ; !s.fresh.empty(); after++ {
			grow(t, s, states, 10)
		}
		if after < leastAfterLeap || after > mostAfterLeap {
			t.Errorf("%s: it went on after %d writes", name, after)
		}
		survives(10)
	}
	moments, leap := map[int]bool{}, write{appends: []storage.Append{{Entries: []*raftpb.Entry{{Data: make([]byte, earlyBytes)}}}}}
	for range 20 {
		l := newLayer()
		l.add(1, leap, make([]step, 1), earlyBytes)
		moments[l.until] = true
	}
	if len(moments) < 3 {
		t.Errorf("twenty nodes settle it at %v", moments)
	}
}
