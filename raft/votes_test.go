package raft

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// TestVotesAreForOneLifeOfACandidate has a replica ask for votes with a log that its disk does not
// hold yet, and lose it in a crash. The votes, which are late, must not elect it in its next life:
// what it lost was committed.
func TestVotesAreForOneLifeOfACandidate(t *testing.T) {
	s := newScriptedGroup(t)
	s.memberByID(1).replica.Campaign()
	s.settle(s.memberByID(1))
	s.run(onlyBetween(1, 2, 3, 4, 5))
	base := s.memberByID(1).replica.Status()
	call := &raftpb.Message{ // of a transfer that came to nothing, and late
		Type: raftpb.MsgTimeoutNow.Enum(), From: new(uint64(1)), To: new(uint64(2)), Term: new(base.Term), Index: new(base.Last),
	}
	s.stalled[2] = true
	s.propose(1, 'a', 8)
	s.run(onlyBetween(1, 2, 3, 4))
	if got := s.memberByID(1).replica.Status(); got.Commit != base.Last+1 || s.memberByID(2).replica.Status().Last != base.Last+1 {
		t.Fatalf("%+v", s.states())
	}

	for _, m := range s.members[1:] {
		m.replica.ForgetLeader()
	}
	s.memberByID(2).replica.Campaign()
	s.settle(s.memberByID(2))
	var votes []*raftpb.Message
	s.run(func(m *raftpb.Message) bool {
		if m.GetType() == raftpb.MsgVoteResp {
			votes = append(votes, m)
			return false
		}
		return m.GetFrom() != 1 && m.GetTo() != 1
	})
	s.crash(s.memberByID(2))
	s.network, s.stalled[2] = nil, false
	s.open(s.memberByID(2))
	for _, m := range append([]*raftpb.Message{call}, votes...) {
		if err := s.memberByID(2).replica.Step(m); err != nil {
			t.Fatal(err)
		}
		s.settle(s.memberByID(2))
		s.run(func(*raftpb.Message) bool { return false })
	}
	if got := s.memberByID(2).replica.Status(); got.Role == Leader {
		t.Fatalf("elected without the entry at %d, which is committed: %+v", base.Last+1, got)
	}
}

// A request for votes that waits for the disk is not sent any more when the election is lost:
// another leader of the term may have replaced the log that it speaks of. Nor when that one is gone
// again, and the replica asks whether it could win the next term (found by seed 282000037).
func TestALostElectionAsksForNoVotes(t *testing.T) {
	t.Run("it follows", func(t *testing.T) { loseAnElection(t, func(*Replica) {}) })
	t.Run("it looks for the next", func(t *testing.T) {
		loseAnElection(t, func(r *Replica) {
			r.ForgetLeader()
			r.Campaign()
		})
	})
}

// loseAnElection has a replica lose an election, and do something, before its disk has its vote.
func loseAnElection(t *testing.T, then func(*Replica)) {
	s := newScriptedGroup(t)
	s.memberByID(1).replica.Campaign()
	s.settle(s.memberByID(1))
	s.run(onlyBetween(1, 2, 3, 4, 5))
	for _, m := range s.members[1:] {
		m.replica.ForgetLeader()
	}
	s.stalled[2] = true
	s.memberByID(2).replica.Campaign()
	s.settle(s.memberByID(2))
	s.run(func(m *raftpb.Message) bool { return m.GetFrom() != 1 && m.GetTo() != 1 })
	stands := s.memberByID(2).replica.Status()
	if stands.Role != Candidate {
		t.Fatalf("it does not stand: %+v", stands)
	}
	lead := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(3)), To: new(uint64(2)), Term: new(stands.Term), Commit: new(uint64(0))}
	if err := s.memberByID(2).replica.Step(lead); err != nil {
		t.Fatal(err)
	}
	s.settle(s.memberByID(2))
	then(s.memberByID(2).replica)
	s.settle(s.memberByID(2))
	s.stalled[2] = false
	s.settle(s.memberByID(2))
	s.run(func(m *raftpb.Message) bool {
		if m.GetType() == raftpb.MsgVote && m.GetFrom() == 2 {
			t.Error("it asks for votes in a term that has another leader")
		}
		return false
	})
}
