package replica

import (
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
	for range 20 {
		w.advanceHeartbeat()
	}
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
	for range 20 {
		w.advanceHeartbeat()
	}
	g := leader.ref.Membership()
	if g.Version != 2 || g.Applied != before+1 || len(g.Conf.GetVoters()) != 3 || len(g.Conf.GetLearners()) != 0 {
		t.Errorf("members %v as of entry %d and version %d, before the move as of entry %d",
			g.Conf, g.Applied, g.Version, before)
	}
}

// A new leader may have stale metadata. It must refresh before adding a replica that may already be
// scheduled for deletion.
func TestNewLeaderRefreshesMembersBeforeChange(t *testing.T) {
	for _, newerFirst := range []bool{false, true} {
		checkRefreshBeforeChange(t, newerFirst)
	}
}

// checkRefreshBeforeChange delivers the refresh response and a metadata update in the order
// selected by newerFirst.
func checkRefreshBeforeChange(t *testing.T, newerFirst bool) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	old := Members{
		{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 4, Node: 4, Pending: true},
		{Replica: 3, Node: 3, Leaving: true},
	}
	for _, n := range w.nodes {
		n.ref.Send(&MembersChanged{Members: old, Version: 2, Index: 2})
	}
	for range 20 {
		w.advanceHeartbeat()
	}
	l := w.leader()
	if conf := l.ref.Membership().Conf; l.refreshRequests != 1 || len(conf.GetLearners()) != 0 {
		t.Fatalf("got %d refresh requests and members %v, want 1 and no learners", l.refreshRequests, conf)
	}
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
	for range 20 {
		w.advanceHeartbeat()
	}
	if g := l.ref.Membership(); g.Version != 3 || !slices.Equal(g.Conf.GetLearners(), []uint64{5}) {
		t.Errorf("unexpected members %v at version %d", g.Conf, g.Version)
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
		if err == nil {
			_, err = c.machine.Apply(uint64(at+1), 1, data)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if !c.isMembershipStale(1) || c.isMembershipStale(3) {
		t.Errorf("wrong staleness result at membership version %d", c.machine.Image().Meta.Version)
	}
}

func TestTargetMembershipListsLostReplicas(t *testing.T) {
	var c membershipChange
	c.setTarget(MembersOf(&metadata.Partition{Leaving: []metadata.Replica{{ID: 1}, {ID: 2, Lost: true}}}), 1)
	if lost := c.target.Lost; len(lost) != 1 || lost[0] != 2 {
		t.Errorf("got lost replicas %v, want [2]", lost)
	}
}
