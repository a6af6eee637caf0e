package raft

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// After random faults, quorum loss and a forced recovery, the survivors must agree, retain every
// entry that any of them published to readers, and commit new entries. Other entries may or may not
// survive.
func TestForcePreservesSurvivorEntries(t *testing.T) {
	// With seeds 225 and 693, the only survivor crashes before a restored snapshot is durable.
	for _, seed := range append(slices.Collect(seeds(longtest.Size[int64](2, 10))), 225, 693) {
		for _, n := range []int{3, 5} {
			t.Run(fmt.Sprintf("seed=%d,of=%d", seed, n), func(t *testing.T) { runForcedRecovery(t, seed, n) })
		}
	}
}

func runForcedRecovery(t *testing.T, seed int64, n int) {
	g := newEmptySimGroup(t, seed)
	g.compact = seed%2 == 1
	var ids []storage.ReplicaID
	for i := range n {
		ids = append(ids, storage.ReplicaID(i+1))
	}
	for _, id := range ids {
		g.start(g.addMember(Bootstrap(7, id, ids, nil)))
	}

	for range 1500 + g.rng.Intn(1500) {
		g.step(true)
	}

	// Lose a random majority, and crash the survivors too.
	g.rng.Shuffle(n, func(i, k int) { ids[i], ids[k] = ids[k], ids[i] })
	survivorIDs, lost := ids[:n/2], ids[n/2:]
	var survivors []*member
	var applied []uint64 // longest published sequence of any survivor
	for _, m := range g.members {
		m.removed = slices.Contains(lost, m.id)
		if !m.removed {
			survivors = append(survivors, m)
			if len(m.published) > len(applied) {
				applied = m.published
			}
		}
		g.crash(m)
	}
	g.network, g.acked, g.applied = nil, nil, nil // entries stored only on lost members are lost
	g.forceRecovery(survivors, lost)

	// Let the survivors converge, and propose more values halfway.
	for i := range 40_000 {
		g.step(false)
		if i == 20_000 {
			for _, m := range survivors {
				g.propose(m)
				g.processReady(m)
			}
		}
	}

	first := survivors[0].machine
	for _, m := range survivors {
		if fmt.Sprint(m.machine.applied) != fmt.Sprint(first.applied) {
			t.Fatalf("replica %d applied %v, want replica %d's %v",
				m.id, m.machine.applied, survivors[0].id, first.applied)
		}
		if voters := m.replica.Members().GetVoters(); len(voters) != len(survivorIDs) {
			t.Fatalf("replica %d has the voters %v, want %v", m.id, voters, survivorIDs)
		}
	}

	if len(first.applied) < len(applied) {
		t.Fatalf("got %d applied values after recovery, want at least %d", len(first.applied), len(applied))
	}
	if got := first.applied[:len(applied)]; !slices.Equal(got, applied) {
		t.Fatalf("recovery changed published values: got %v, want %v", got, applied)
	}
	at := slices.Index(first.applied, extraEntryValue)
	if at < len(applied) {
		t.Fatalf("got extra entry at position %d of %d, want at least %d", at, len(first.applied), len(applied))
	}
	if len(g.acked) == 0 {
		t.Fatalf("no entry committed after recovery: %+v", g.states())
	}
}

// extraEntryValue is the payload passed in ForceOptions.ExtraEntries.
const extraEntryValue = 1 << 60

// forceRecovery applies Force to the most up-to-date survivor, as the recovery command does.
func (g *simGroup) forceRecovery(survivors []*member, lost []storage.ReplicaID) {
	g.t.Helper()
	best, term := survivors[0], uint64(0)
	for _, m := range survivors {
		s, b := g.storedState(m), g.storedState(best)
		if s.Last.Term > b.Last.Term || s.Last.Term == b.Last.Term && s.Last.Index > b.Last.Index {
			best = m
		}
		term = max(term, s.Term+1)
	}

	checkpoint, err := best.disk.Checkpoint(best.id)
	if err != nil {
		g.t.Fatal(err)
	}
	a, err := Force(ForceOptions{
		State:        g.storedState(best),
		Checkpoint:   checkpoint,
		Entries:      best.disk,
		Lost:         lost,
		Term:         term,
		ExtraEntries: [][]byte{binary.BigEndian.AppendUint64(nil, extraEntryValue)},
	})
	if err != nil {
		g.t.Fatal(err)
	}
	g.write(best, a)
}

// A learner that is the only survivor becomes the voter.
func TestForcePromotesSurvivingLearner(t *testing.T) {
	g := newEmptySimGroup(t, 1)
	m := g.addMember(Bootstrap(7, 3, []storage.ReplicaID{1, 2}, []storage.ReplicaID{3, 4}))

	g.forceRecovery([]*member{m}, []storage.ReplicaID{1, 2, 4})
	g.start(m)
	for range 100 {
		m.replica.Tick()
		g.processReady(m)
		g.syncAll(m)
	}

	g.requireRole(m, Leader)
	g.checkEstablishedOnlyVoter(m)
	if learners := m.replica.Members().GetLearners(); len(learners) != 0 {
		t.Errorf("got learners %v, want none", learners)
	}
}

func (g *simGroup) checkEstablishedOnlyVoter(m *member) {
	g.t.Helper()
	if s := m.replica.Status(); !s.Established {
		g.t.Fatalf("got status %+v, want an established leader", s)
	}
	if voters := m.replica.Members().GetVoters(); len(voters) != 1 {
		g.t.Fatalf("got voters %v, want only replica %d", voters, m.id)
	}
}

// The log already removes the lost member, but committing that entry needs the member's
// acknowledgement. Force must commit it without adding a removal.
func TestForceCommitsPendingRemoval(t *testing.T) {
	g := newSimGroupOfSize(t, 2, 1, false)
	leader := g.elect()

	change := &raftpb.ConfChangeV2{
		Changes: []*raftpb.ConfChangeSingle{{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: new(uint64(2))}},
	}
	if !leader.replica.ProposeMembers(change) {
		t.Fatal("proposal dropped")
	}
	g.processReady(leader)
	g.sync(leader)

	g.crash(g.members[1])
	g.crash(leader)
	g.forceRecovery([]*member{leader}, []storage.ReplicaID{2})
	g.start(leader)
	g.members, g.network = g.members[:1], nil
	g.advanceTicks(100)

	g.checkEstablishedOnlyVoter(leader)
}

func TestForceRejectsInvalidOptions(t *testing.T) {
	g := newSimGroup(t, 1, false)
	m := g.members[0]
	g.crash(m)
	checkpoint, err := m.disk.Checkpoint(m.id)
	if err != nil {
		t.Fatal(err)
	}

	good := ForceOptions{
		State:      g.storedState(m),
		Checkpoint: checkpoint,
		Entries:    m.disk,
		Lost:       []storage.ReplicaID{2, 3},
		Term:       99,
	}

	for name, mutate := range map[string]func(*ForceOptions){
		"term not increased":            func(f *ForceOptions) { f.Term = f.State.Term },
		"lost replicas are not members": func(f *ForceOptions) { f.Lost = []storage.ReplicaID{8, 9} },
		"unreadable log":                func(f *ForceOptions) { f.State.Last.Index += 5 },
		"checkpoint without membership": func(f *ForceOptions) { f.Checkpoint = &storage.Checkpoint{} },
	} {
		f := good
		mutate(&f)
		if a, err := Force(f); err == nil {
			t.Errorf("%s: got %+v, want an error", name, a)
		}
	}
}
