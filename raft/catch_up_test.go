package raft

import "testing"

func TestCatchUpRoundsDecideWhenLearnerIsReady(t *testing.T) {
	const (
		maxLag   = 10   // ticks
		linkRate = 100  // entries per tick
		backlog  = 9000 // entries
	)
	tests := []struct {
		name                     string
		writeRate                uint64 // entries per tick
		wantEarliest, wantLatest uint64 // ticks
	}{
		{name: "idle partition", writeRate: 0, wantEarliest: 90, wantLatest: 90},
		{name: "half of the link", writeRate: 50, wantEarliest: 170, wantLatest: 180},
		{name: "saturated link", writeRate: 100, wantEarliest: 990, wantLatest: 990},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var now, match uint64
			commit := uint64(backlog)
			rounds := newCatchUpRounds(commit, now)

			for now <= test.wantLatest && !rounds.observe(match, commit, now, maxLag) {
				now++
				commit += test.writeRate
				match = min(match+linkRate, commit)
			}

			if now < test.wantEarliest {
				t.Errorf("ready at tick %d with a lag of %d entries, want tick %d or later",
					now, commit-match, test.wantEarliest)
			}
			if now > test.wantLatest {
				t.Errorf("not ready at tick %d with a lag of %d entries", test.wantLatest, commit-match)
			}
		})
	}
}

// A lag of a few entries can be a long time. Commits would wait for such a voter.
func TestReconfigureWaitsForLearnerThatLacksFewEntries(t *testing.T) {
	group, leader := newGroupWithLeader(t)
	learner := group.addEmptyReplica()
	reconfigure := func(ticks int) {
		for range ticks {
			group.reconfigure(leader)
			group.advanceTicks(1)
		}
	}
	group.want = TargetMembers{Voters: ids{1, 2, 3}, Learners: ids{learner}}
	reconfigure(30)

	// The learner responds to heartbeats, but does not receive the next entry.
	group.slowDownLinkTo(group.members[learner-1])
	group.propose(leader)
	reconfigure(2 * leader.replica.limits.ElectionTicks)

	group.want = TargetMembers{Voters: ids{1, 2, 3, learner}}
	reconfigure(5 * leader.replica.limits.ElectionTicks)

	if members := leader.replica.Members(); len(members.GetLearners()) != 1 {
		t.Errorf("got members %v, want replica %d to remain a learner", members, learner)
	}
}
