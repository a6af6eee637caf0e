package raft

import (
	"fmt"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// TestNothingIsLostWhateverComesTogether runs shards of one to seven voters whose disks stall, so
// that truncations and much else are long on their way to them, whose network falls into two parts,
// and which elect and hand over at any step, while their members change. No two replicas ever apply
// different entries at an index. When all is healed the members are those wanted, outside of a
// joint configuration, although nobody writes any more.
func TestNothingIsLostWhateverComesTogether(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs many simulations")
	}
	acked, changes := 0, 0
	all := slices.Collect(seeds(140))
	if *firstSeed == 0 {
		all = append(all, found...)
	}
	for _, seed := range all {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			w := newWide(t, seed)
			for range 4_000 {
				w.step()
			}
			w.stalled, w.cut = nil, nil
			w.heal()
			acked, changes = acked+len(w.acked), changes+w.changes
		})
	}
	t.Logf("%d values acknowledged, %d changes of members proposed", acked, changes)
	if acked < 2_000 || changes < 100 {
		t.Fatal("that proves little")
	}
}

// found are seeds that once ended in a joint configuration for ever (998), or did not come to rest
// (446).
var found = []int64{446, 998}

// wide is a world of troubles that come together.
type wide struct{ *director }

func newWide(t testing.TB, seed int64) *wide {
	w := newWorldOf(t, 1+int(seed%7), seed, seed%2 == 1)
	w.stalled, w.cut = map[storage.ReplicaID]bool{}, map[storage.ReplicaID]bool{}
	w.limits.MessageBytes = 1 // an entry a message: what comes after it may be lost
	for _, m := range w.members {
		w.start(m)
	}
	return &wide{newDirector(w)}
}

// step does one random thing.
func (w *wide) step() {
	m := w.members[w.rng.Intn(len(w.members))]
	switch p := w.rng.Intn(1000); {
	case p < 6:
		w.stalled[m.id] = !w.stalled[m.id]
	case p < 10:
		w.part()
	case p < 22 && m.replica != nil:
		w.stand(m)
	case p < 26 && m.replica != nil:
		m.replica.Transfer(storage.ReplicaID(1 + w.rng.Intn(len(w.members))))
		w.settle(m)
	default:
		w.director.step(true)
	}
}

// part has the network fall into two parts, or makes it whole.
func (w *wide) part() {
	whole := w.rng.Intn(2) == 0
	for _, m := range w.members {
		w.cut[m.id] = !whole && w.rng.Intn(2) == 0
	}
}

// stand has a member stand for election, while some have not heard of a leader for long.
func (w *wide) stand(m *member) {
	for _, other := range w.members {
		if other.replica != nil && w.rng.Intn(2) == 0 {
			other.replica.ForgetLeader()
			w.settle(other)
		}
	}
	m.replica.ForgetLeader()
	m.replica.Campaign()
	w.settle(m)
}
