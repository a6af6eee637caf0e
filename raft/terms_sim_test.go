package raft

import (
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// This simulation randomizes whole terms: the leader, its voters, the recipients of its entries and
// the stalled disks. Entries replaced on some replicas are often committed later (figure 8 of the
// Raft paper), so the durable and etcd/raft logs differ. Replicas receive a valid commit hint after
// each term and must never apply different entries at the same index.
func TestSimCommitHintsPreserveSafety(t *testing.T) {
	longtest.Require(t)
	misleading := 0
	for seed := range seeds(600) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			sim := newTermSim(t, seed)
			for range 12 {
				sim.runTerm()
				sim.sendHintToAll()
			}

			sim.stalled = nil
			sim.heal()
			misleading += sim.misleading
		})
	}

	t.Logf("%d hints matched the durable log during a pending truncation", misleading)
	if misleading < 10 {
		t.Fatalf("insufficient coverage: %d hints during pending truncations, want at least 10", misleading)
	}
}

// termSim is a five-member group with frequent leader changes.
type termSim struct {
	*scriptedGroup
	misleading int // hints that matched an entry awaiting truncation
}

func newTermSim(t *testing.T, seed int64) *termSim {
	sim := &termSim{scriptedGroup: newScriptedGroup(t)}
	sim.rng = rand.New(rand.NewSource(seed))
	sim.meanDowntimeSteps = 1
	sim.limits = Limits{MessageBytes: 1}
	sim.seedElectionTimeouts()
	for _, m := range sim.members {
		sim.start(m)
	}
	return sim
}

// randomPeer returns a random member other than m.
func (s *termSim) randomPeer(m *member) *member {
	return s.members[(int(m.id)+s.rng.Intn(len(s.members)-1))%len(s.members)]
}

// unstalledMembers returns the members with working disks.
func (s *termSim) unstalledMembers() (all []uint64) {
	for _, m := range s.members {
		if !s.stalled[m.id] {
			all = append(all, uint64(m.id))
		}
	}
	return all
}

// runTerm starts an election on a random member. The winner replicates either to all unstalled
// members or to a single member, whose disk may stall.
func (s *termSim) runTerm() {
	m := s.members[s.rng.Intn(len(s.members))]
	delete(s.stalled, m.id) // campaigning requires a write
	s.run(onlyBetween())

	recipients := s.unstalledMembers()
	if !s.tryElect(m.id, recipients...) {
		return
	}

	if s.rng.Intn(3) > 0 {
		one := s.randomPeer(m)
		s.stalled[one.id] = s.stalled[one.id] || len(recipients) > 3 && s.rng.Intn(2) == 0
		recipients = []uint64{uint64(m.id), uint64(one.id)}
	}

	s.simGroup.propose(m)
	s.processReady(m)
	s.tickMembers(4, onlyBetween(recipients...), m.id)

	if s.rng.Intn(2) == 0 {
		s.crash(m)
		s.start(m)
	}
}

// sendHintToAll sends each member a hint for an applied entry and isolates the member until the
// hint takes effect.
func (s *termSim) sendHintToAll() {
	for _, m := range s.members {
		candidates := slices.DeleteFunc(slices.Sorted(maps.Keys(s.applied)), func(i uint64) bool {
			return i <= m.replica.commit() || i > m.replica.Status().Last
		})
		m.replica.ForgetLeader()
		if len(candidates) > 0 {
			s.sendHint(m, candidates[s.rng.Intn(len(candidates))])
		}
		s.tickMembers(2*m.replica.limits.ElectionTicks, onlyBetween(), m.id)
	}
}

func (s *termSim) sendHint(m *member, index uint64) {
	var term uint64
	if _, err := fmt.Sscanf(s.applied[index], "term %d", &term); err != nil {
		s.t.Fatal(err)
	}

	onDisk, err := m.replica.log.Term(index)
	awaitsTruncation := slices.ContainsFunc(m.queue, func(a storage.Append) bool {
		return len(a.Entries) > 0 && a.Entries[0].GetIndex() <= index
	})
	if err == nil && onDisk == term && awaitsTruncation {
		s.misleading++
	}

	s.mustStep(m, &raftpb.Message{
		Type:    raftpb.MsgPreVoteResp.Enum(),
		From:    new(uint64(s.randomPeer(m).id)),
		To:      new(uint64(m.id)),
		Term:    new(m.replica.term()),
		Reject:  new(true),
		Commit:  new(index),
		LogTerm: new(term),
	})
	s.processReady(m)
}
