package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// exhaustedThrottle admits nothing until it is refilled.
type exhaustedThrottle struct {
	refilled bool
	charged  int
}

func (*exhaustedThrottle) Applies(storage.ReplicaID) bool          { return true }
func (e *exhaustedThrottle) Admits(storage.ReplicaID) bool         { return e.refilled }
func (e *exhaustedThrottle) Charge(_ storage.ReplicaID, bytes int) { e.charged += bytes }

func TestThrottleDelaysOnlyLaggingLearners(t *testing.T) {
	tests := []struct {
		name        string
		role        metadata.Role
		isLagging   bool
		wantMissing uint64
		wantCharge  bool
	}{
		{name: "lagging voter", role: metadata.Voter, isLagging: true},
		{name: "lagging learner", role: metadata.Reader, isLagging: true, wantMissing: 1},
		{name: "caught-up learner", role: metadata.Reader, wantCharge: true},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			g := newThreeReplicaGroup(t)
			g.runUntilIdle()
			follower := g.nodes[g.leader().id%3]
			g.setRole(follower, test.role)

			throttle := &exhaustedThrottle{}
			g.leader().actor.throttle = throttle
			if test.isLagging {
				g.isolated = follower.id
			}
			g.produceRecord()
			g.isolated = 0
			if test.isLagging {
				throttle.charged = 0 // for the lost append
			}

			for range 3 {
				g.advanceHeartbeat()
			}
			if got := g.missingEntries(follower); got != test.wantMissing {
				t.Errorf("the follower lacks %d entries, want %d", got, test.wantMissing)
			}
			if got := throttle.charged > 0; got != test.wantCharge {
				t.Errorf("the throttle was charged %d bytes; want a charge: %t", throttle.charged, test.wantCharge)
			}

			throttle.refilled = true
			g.advanceHeartbeat()
			if got := g.missingEntries(follower); got != 0 {
				t.Errorf("the follower still lacks %d entries after the throttle was refilled", got)
			}
		})
	}
}

// setRole gives a follower the role in the Raft configuration, and waits until the group is idle.
func (g *testGroup) setRole(follower *testNode, role metadata.Role) {
	g.members = append(Members(nil), g.leader().ref.Members()...)
	g.members[follower.id-1].Role = role
	g.version = 2

	for _, n := range g.nodes {
		n.ref.Send(&MembersChanged{Members: g.members, Version: g.version, Index: g.version})
	}
	for range 10 {
		g.advanceHeartbeat()
	}
	g.runUntilIdle()
}
