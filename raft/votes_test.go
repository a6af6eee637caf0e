package raft

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// A replica campaigns with a committed entry that is not durable locally and loses it in a crash.
// Delayed votes must not elect it after the restart.
func TestVotesDoNotCountAfterCandidateRestart(t *testing.T) {
	s := newScriptedGroup(t)
	s.memberByID(1).replica.Campaign()
	s.processReady(s.memberByID(1))
	s.run(onlyBetween(1, 2, 3, 4, 5))
	base := s.memberByID(1).replica.Status()
	timeoutNow := &raftpb.Message{ // Delayed message from an aborted transfer.
		Type:  raftpb.MsgTimeoutNow.Enum(),
		From:  new(uint64(1)),
		To:    new(uint64(2)),
		Term:  new(base.Term),
		Index: new(base.Last),
	}

	// An entry is committed while replica 2's disk is stalled.
	s.stalled[2] = true
	s.propose(1, 'a', 8)
	s.run(onlyBetween(1, 2, 3, 4))
	if got := s.memberByID(1).replica.Status().Commit; got != base.Last+1 {
		t.Fatalf("setup: the leader has commit index %d, want %d", got, base.Last+1)
	}
	if got := s.memberByID(2).replica.Status().Last; got != base.Last+1 {
		t.Fatalf("setup: replica 2 has last index %d, want %d", got, base.Last+1)
	}

	// Replica 2 campaigns. Hold the votes that it receives.
	for _, m := range s.members[1:] {
		m.replica.ForgetLeader()
	}
	s.memberByID(2).replica.Campaign()
	s.processReady(s.memberByID(2))
	var votes []*raftpb.Message
	s.run(func(m *raftpb.Message) bool {
		if m.GetType() == raftpb.MsgVoteResp {
			votes = append(votes, m)
			return false
		}
		return m.GetFrom() != 1 && m.GetTo() != 1
	})

	// It restarts without the entry, campaigns again, and receives the old votes.
	s.crash(s.memberByID(2))
	s.network, s.stalled[2] = nil, false
	s.open(s.memberByID(2))
	for _, m := range append([]*raftpb.Message{timeoutNow}, votes...) {
		s.mustStep(s.memberByID(2), m)
		s.processReady(s.memberByID(2))
		s.run(func(*raftpb.Message) bool { return false })
	}

	if got := s.memberByID(2).replica.Status(); got.Role == Leader {
		t.Fatalf("elected without the entry at %d, which is committed: %+v", base.Last+1, got)
	}
}

// A vote request waiting for a sync is dropped if the election is lost, because the winner may have
// replaced the log it describes. This also applies once the replica starts a pre-vote for the next
// term (found by seed 282000037).
func TestVoteRequestsDroppedAfterLostElection(t *testing.T) {
	t.Run("follower", func(t *testing.T) { runLostElection(t, func(*Replica) {}) })
	t.Run("pre-candidate", func(t *testing.T) {
		runLostElection(t, func(r *Replica) {
			r.ForgetLeader()
			r.Campaign()
		})
	})
}

// runLostElection makes a replica lose an election and calls then before its vote is durable.
func runLostElection(t *testing.T, then func(*Replica)) {
	s := newScriptedGroup(t)
	s.memberByID(1).replica.Campaign()
	s.processReady(s.memberByID(1))
	s.run(onlyBetween(1, 2, 3, 4, 5))

	// Replica 2 becomes a candidate, but cannot persist its own vote.
	for _, m := range s.members[1:] {
		m.replica.ForgetLeader()
	}
	s.stalled[2] = true
	s.memberByID(2).replica.Campaign()
	s.processReady(s.memberByID(2))
	s.run(func(m *raftpb.Message) bool { return m.GetFrom() != 1 && m.GetTo() != 1 })
	s.requireRole(s.memberByID(2), Candidate)

	// Replica 3 wins the same term.
	heartbeat := &raftpb.Message{
		Type:   raftpb.MsgHeartbeat.Enum(),
		From:   new(uint64(3)),
		To:     new(uint64(2)),
		Term:   new(s.memberByID(2).replica.Status().Term),
		Commit: new(uint64(0)),
	}
	s.mustStep(s.memberByID(2), heartbeat)
	s.processReady(s.memberByID(2))
	then(s.memberByID(2).replica)
	s.processReady(s.memberByID(2))

	// The sync completes, which would release the vote requests.
	s.stalled[2] = false
	s.processReady(s.memberByID(2))
	s.run(func(m *raftpb.Message) bool {
		if m.GetType() == raftpb.MsgVote && m.GetFrom() == 2 {
			t.Error("vote request sent in a term that already has a leader")
		}
		return false
	})
}
