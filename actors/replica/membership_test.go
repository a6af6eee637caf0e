package replica

import (
	"fmt"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// A reassignment canceled before it starts or after the old replica is removed leaves the Raft
// configuration unchanged. It must still be reported at a higher index, or the reassignment never
// completes.
func TestCanceledReassignmentAdvancesIndex(t *testing.T) {
	for name, wanted := range map[string]Members{
		"before start": {{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 3, Node: 3, Pending: true},
			{Replica: 4, Node: 4, Leaving: true}},
		"after removal": {{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 3, Node: 3},
			{Replica: 4, Node: 4, Pending: true, Reinstated: true}},
	} {
		t.Run(name, func(t *testing.T) { checkIndexAdvances(t, wanted) })
	}
}

func checkIndexAdvances(t *testing.T, wanted Members) {
	w := newThreeReplicaGroup(t)
	w.advanceHeartbeats(20)
	var leader *testNode
	for _, n := range w.nodes {
		if n.ref.View().Leader == n.ref.Replica {
			leader = n
		}
	}
	before := leader.actor.status.Applied

	w.members, w.version = wanted, 2
	for _, n := range w.nodes {
		n.ref.Send(&MembersChanged{Members: wanted, Version: 2})
	}
	w.advanceHeartbeats(20)

	got := leader.ref.Membership()
	checkEqual(t, "membership version", got.Version, 2)
	checkEqual(t, "applied index", got.Applied, before+1)
	checkEqual(t, "voters", len(got.Conf.GetVoters()), 3)
	checkEqual(t, "learners", len(got.Conf.GetLearners()), 0)
}

// A new leader may have stale metadata. It must refresh before adding a replica that may already be
// scheduled for deletion.
func TestNewLeaderRefreshesMembersBeforeChange(t *testing.T) {
	for _, newerFirst := range []bool{false, true} {
		t.Run(fmt.Sprint("newerFirst=", newerFirst), func(t *testing.T) { checkRefreshBeforeChange(t, newerFirst) })
	}
}

// checkRefreshBeforeChange delivers the refresh response and a metadata update in the order
// selected by newerFirst.
func checkRefreshBeforeChange(t *testing.T, newerFirst bool) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()

	// Until the refresh completes, the leader must not add replica 4.
	old := Members{
		{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 4, Node: 4, Pending: true},
		{Replica: 3, Node: 3, Leaving: true},
	}
	for _, n := range w.nodes {
		n.ref.Send(&MembersChanged{Members: old, Version: 2, Index: 2})
	}
	w.advanceHeartbeats(20)

	l := w.leader()
	requireEqual(t, "refresh requests", l.refreshRequests, 1)
	requireEqual(t, "learners before the refresh", len(l.ref.Membership().Conf.GetLearners()), 0)

	// In either order, the newer target replaces replica 4 with replica 5.
	next := Members{
		{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 3, Node: 3}, {Replica: 5, Node: 5, Pending: true},
	}
	if newerFirst {
		l.ref.Send(&MembersChanged{Members: next, Version: 3, Index: 3})
		l.ref.Send(&MembersChanged{Members: old, Version: 2, Index: 2, Term: l.actor.status.Term})
	} else {
		l.ref.Send(&MembersChanged{Members: next, Version: 3, Index: 3, Term: l.actor.status.Term})
		l.ref.Send(&MembersChanged{Members: old, Version: 2, Index: 2}) // from an image that is older
	}
	w.advanceHeartbeats(20)

	got := l.ref.Membership()
	checkEqual(t, "membership version", got.Version, 3)
	if learners := got.Conf.GetLearners(); !slices.Equal(learners, []uint64{5}) {
		t.Errorf("got learners %v, want [5]", learners)
	}
}

// A metadata leader with a stale target must not reconfigure. It would remove a new member, whose
// node would continue to use the removed replica.
func TestMetadataLeaderDetectsStaleMembership(t *testing.T) {
	c := &metadataHandler{machine: metadata.NewMachine()}
	for at, command := range []metadata.Command{
		{FormCluster: &metadata.FormCluster{ClusterID: "c", InitialNodes: map[metadata.NodeID]uint64{1: 1}}},
		{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 1, Incarnation: 1}}},
		{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 2, Incarnation: 2}}},
	} {
		data, err := command.Encode()
		if err != nil {
			t.Fatalf("encode command %d: %v", at, err)
		}
		if _, err := c.machine.Apply(uint64(at+1), 1, data); err != nil {
			t.Fatalf("apply command %d: %v", at, err)
		}
	}

	checkEqual(t, "isMembershipStale before the second node registered", c.isMembershipStale(1), true)
	checkEqual(t, "isMembershipStale after the second node registered", c.isMembershipStale(3), false)
}

func TestTargetMembershipListsLostReplicas(t *testing.T) {
	var c membershipChange
	c.setTarget(MembersOf(&metadata.Partition{Leaving: []metadata.Replica{{ID: 1}, {ID: 2, Lost: true}}}), 1)

	if lost := c.target.Lost; len(lost) != 1 || lost[0] != 2 {
		t.Errorf("got lost replicas %v, want [2]", lost)
	}
}
