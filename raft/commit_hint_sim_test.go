package raft

import (
	"bytes"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// scriptedGroup is a five-member group with test-controlled message delivery and disk stalls.
type scriptedGroup struct{ *simGroup }

// messageFilter reports whether to deliver a message.
type messageFilter func(*raftpb.Message) bool

func newScriptedGroup(t *testing.T) *scriptedGroup {
	s := &scriptedGroup{newEmptySimGroup(t, 1)}
	s.limits, s.stalled = Limits{}, map[storage.ReplicaID]bool{}
	members := ids{1, 2, 3, 4, 5}
	for _, id := range members {
		s.open(s.addMember(Bootstrap(7, id, members, nil)))
	}
	return s
}

// open starts a member with the default limits, so each large entry needs its own message.
func (s *scriptedGroup) open(m *member) {
	s.t.Helper()
	m.machine = &recordingMachine{}
	r, err := Open(Config{
		State:      s.storedState(m),
		Checkpoint: mustCheckpoint(s.t, m),
		Entries:    m.disk,
		Machine:    m.machine,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	m.replica, s.pending[m.id] = r, map[uint64]uint64{}
}

func (s *scriptedGroup) memberByID(id storage.ReplicaID) *member { return s.members[id-1] }

// run delivers the messages accepted by pass, drops the rest and syncs unstalled disks until
// quiescent.
func (s *scriptedGroup) run(pass messageFilter) {
	s.t.Helper()
	for moved := true; moved; {
		packets := s.network
		s.network, moved = nil, false
		for _, p := range packets {
			m, to := p.payload.(*raftpb.Message), s.memberByID(p.to)
			if to.replica == nil || !pass(m) {
				continue
			}
			moved = true
			s.mustStep(to, m)
			s.processReady(to)
		}

		for _, m := range s.members {
			for m.replica != nil && !s.stalled[m.id] && len(m.queue) > 0 {
				s.sync(m)
				s.processReady(m)
				moved = true
			}
		}
	}
}

// tickMembers ticks the given members and calls run after each tick.
func (s *scriptedGroup) tickMembers(ticks int, pass messageFilter, of ...storage.ReplicaID) {
	for range ticks {
		for _, id := range of {
			s.memberByID(id).replica.Tick()
			s.processReady(s.memberByID(id))
			s.run(pass)
		}
	}
}

func onlyBetween(set ...uint64) messageFilter {
	return func(m *raftpb.Message) bool {
		return slices.Contains(set, m.GetFrom()) && slices.Contains(set, m.GetTo())
	}
}

// elect elects member id with the votes of the given members, or fails the test.
func (s *scriptedGroup) elect(id storage.ReplicaID, by ...uint64) {
	s.t.Helper()
	if !s.tryElect(id, by...) {
		s.t.Fatalf("replica %d was not elected: %+v", id, s.states())
	}
}

// tryElect is like elect but reports whether the member won.
func (s *scriptedGroup) tryElect(id storage.ReplicaID, by ...uint64) bool {
	s.t.Helper()
	for range 4 {
		for _, k := range by {
			s.memberByID(storage.ReplicaID(k)).replica.ForgetLeader()
		}
		s.memberByID(id).replica.Campaign()
		s.processReady(s.memberByID(id))
		s.run(func(m *raftpb.Message) bool {
			return onlyBetween(by...)(m) &&
				(isVoteResponse(m.GetType()) || m.GetType() == raftpb.MsgVote || m.GetType() == raftpb.MsgPreVote)
		})

		if s.memberByID(id).replica.Status().Role == Leader {
			return true
		}
	}
	return false
}

func (s *scriptedGroup) propose(id storage.ReplicaID, v byte, size int) {
	if _, ok := s.memberByID(id).replica.Propose(bytes.Repeat([]byte{v}, size)); !ok {
		s.t.Fatal("a proposal was dropped")
	}
	s.processReady(s.memberByID(id))
}

// Replica 3's disk stalls with a truncation in flight. Its durable log has a, b and c, which are
// later committed, while its etcd/raft log has X. A hint that b is committed must not commit X.
func TestCommitHintComparedWithUnstableLog(t *testing.T) {
	s := newScriptedGroup(t)
	s.memberByID(1).replica.Campaign()
	s.processReady(s.memberByID(1))
	s.run(onlyBetween(1, 2, 3, 4, 5))
	base := s.memberByID(1).replica.Status().Last

	// Replica 1 leads and appends a, b and c.
	for _, v := range []byte("abc") {
		s.propose(1, v, 1<<20)
	}

	// Replicate only to replica 3 and drop its responses.
	s.run(func(m *raftpb.Message) bool { return m.GetFrom() == 1 && m.GetTo() == 3 })

	for range 60 {
		s.memberByID(1).replica.Tick() // the isolated leader steps down
		s.processReady(s.memberByID(1))
	}
	s.network = nil

	// Replica 2 replaces them with X, but replica 3 cannot persist the truncation.
	s.elect(2, 2, 4, 5)
	s.stalled[3] = true
	s.propose(2, 'X', 8)
	s.memberByID(2).replica.ReportUnreachable(3) // the first probe was lost
	s.tickMembers(10, onlyBetween(2, 3), 2)
	if got := s.memberByID(3).replica.Status().Last; got != base+2 {
		t.Fatalf("setup: replica 3 has last index %d, want %d", got, base+2)
	}
	if got := s.storedState(s.memberByID(3)).Last.Index; got != base+3 {
		t.Fatalf("setup: replica 3 has durable index %d, want %d", got, base+3)
	}
	s.crash(s.memberByID(2)) // X is now durable on no running replica
	s.network = nil

	// Replica 1 leads again and commits a, b and c.
	s.elect(1, 1, 4, 5)
	s.open(s.memberByID(2))
	s.tickMembers(30, onlyBetween(1, 2, 4), 1)

	// Replica 5 receives only a and b, and learns that they are committed.
	s.tickMembers(30, func(m *raftpb.Message) bool {
		lagging := m.GetType() == raftpb.MsgApp && len(m.Entries) > 0 && m.Entries[0].GetIndex() > base+2
		return onlyBetween(1, 5)(m) && !lagging
	}, 1)
	if five := s.memberByID(5).replica.Status(); five.Applied != base+2 {
		t.Fatalf("got replica 5 status %+v, want applied index %d", five, base+2)
	}

	s.crash(s.memberByID(1))
	s.network = nil

	// Replica 3 repeatedly requests a vote from replica 5, whose rejections carry the hint.
	s.tickMembers(200, onlyBetween(3, 5), 3, 5)
	s.stalled[3] = false
	s.run(onlyBetween(3, 5))

	committed := s.memberByID(4).machine.applied
	for i, v := range s.memberByID(3).machine.applied {
		if v != committed[i] {
			t.Fatalf("value %d: replica 3 applied %x, want %x", i, v, committed[i])
		}
	}
}
