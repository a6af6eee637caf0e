package raft

import (
	"fmt"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// Groups of one to seven voters run with disk stalls, network partitions, elections, leadership
// transfers and membership changes. Replicas must never apply different entries at the same index.
// After healing, the group must reach its non-joint target membership without further writes.
func TestSimCombinedFaultsLoseNoWrites(t *testing.T) {
	longtest.Require(t)
	acked, changes := 0, 0
	all := slices.Collect(seeds(140))
	if *firstSeed == 0 {
		all = append(all, regressionSeeds...)
	}

	for _, seed := range all {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			sim := newCombinedFaultSim(t, seed)
			for range 4_000 {
				sim.step()
			}

			sim.stalled, sim.partitionSide = nil, nil
			sim.heal()

			acked += len(sim.acked)
			changes += sim.changes

		})
	}

	t.Logf("%d values acknowledged, %d membership changes proposed", acked, changes)
	if acked < 2_000 {
		t.Errorf("insufficient coverage: %d values acknowledged, want at least 2000", acked)
	}
	if changes < 100 {
		t.Errorf("insufficient coverage: %d membership changes, want at least 100", changes)
	}
}

// regressionSeeds previously got stuck in a joint configuration (998) or failed to converge (446).
var regressionSeeds = []int64{446, 998}

// combinedFaultSim injects all fault types concurrently.
type combinedFaultSim struct{ *reconfigSim }

func newCombinedFaultSim(t testing.TB, seed int64) *combinedFaultSim {
	w := newSimGroupOfSize(t, 1+int(seed%7), seed, seed%2 == 1)
	w.stalled, w.partitionSide = map[storage.ReplicaID]bool{}, map[storage.ReplicaID]bool{}
	w.limits.MessageBytes = 1 // one entry per message, so appends can be partially lost
	for _, m := range w.members {
		w.start(m)
	}
	return &combinedFaultSim{newReconfigSim(w)}
}

// step performs one random action.
func (s *combinedFaultSim) step() {
	m := s.members[s.rng.Intn(len(s.members))]
	switch p := s.rng.Intn(1000); {
	case p < 6:
		s.stalled[m.id] = !s.stalled[m.id]
	case p < 10:
		s.randomizePartition()
	case p < 22 && m.replica != nil:
		s.campaign(m)
	case p < 26 && m.replica != nil:
		m.replica.TransferLeadership(storage.ReplicaID(1 + s.rng.Intn(len(s.members))))
		s.processReady(m)
	default:
		s.reconfigSim.step(true)
	}
}

// randomizePartition splits or heals the network.
func (s *combinedFaultSim) randomizePartition() {
	healed := s.rng.Intn(2) == 0
	for _, m := range s.members {
		s.partitionSide[m.id] = !healed && s.rng.Intn(2) == 0
	}
}

// campaign starts an election on m after clearing the leader of random members.
func (s *combinedFaultSim) campaign(m *member) {
	for _, other := range s.members {
		if other.replica != nil && s.rng.Intn(2) == 0 {
			other.replica.ForgetLeader()
			s.processReady(other)
		}
	}
	m.replica.ForgetLeader()
	m.replica.Campaign()
	s.processReady(m)
}
