package replica

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// TestAMoveThatIsTakenBackIsNews wants another replica of an idle shard and takes that back before
// anything came of it, and wants one again that was to leave and is no member. The members stay as
// they were, and yet the metadata has to hear of them as of a later entry, or the move would never
// end.
func TestAMoveThatIsTakenBackIsNews(t *testing.T) {
	for name, wanted := range map[string]Members{
		"at once":  {{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 3, Node: 3, Pending: true}, {Replica: 4, Node: 4, Leaving: true}},
		"too late": {{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 3, Node: 3}, {Replica: 4, Node: 4, Pending: true, Reinstated: true}},
	} {
		t.Run(name, func(t *testing.T) { isNews(t, wanted) })
	}
}

func isNews(t *testing.T, wanted Members) {
	w := newTrio(t)
	for range 20 {
		w.pass()
	}
	var leader *trioNode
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
		w.pass()
	}
	g := leader.ref.Membership()
	if g.Version != 2 || g.Applied != before+1 || len(g.Conf.GetVoters()) != 3 || len(g.Conf.GetLearners()) != 0 {
		t.Errorf("members %v as of entry %d and version %d, before the move as of entry %d", g.Conf, g.Applied, g.Version, before)
	}
}

// A new leader may know less of the metadata than the one before. It takes nobody in before it has
// asked: the metadata may have given that replica up, and its node deletes it as soon as it hears.
func TestANewLeaderAsksBeforeItChangesMembers(t *testing.T) {
	for _, newerFirst := range []bool{false, true} {
		asksFirst(t, newerFirst)
	}
}

// asksFirst has the answer come before or after newer news from the same node.
func asksFirst(t *testing.T, newerFirst bool) {
	w := newTrio(t)
	w.settle()
	old := Members{{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 4, Node: 4, Pending: true}, {Replica: 3, Node: 3, Leaving: true}}
	for _, n := range w.nodes {
		n.ref.Send(&MembersChanged{Members: old, Version: 2, Index: 2})
	}
	for range 20 {
		w.pass()
	}
	l := w.leader()
	if conf := l.ref.Membership().Conf; l.asked != 1 || len(conf.GetLearners()) != 0 {
		t.Fatalf("the leader asked %d times, and its members are %v", l.asked, conf)
	}
	next := Members{{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 3, Node: 3}, {Replica: 5, Node: 5, Pending: true}}
	if newerFirst {
		l.ref.Send(&MembersChanged{Members: next, Version: 3, Index: 3})
		l.ref.Send(&MembersChanged{Members: old, Version: 2, Index: 2, Term: l.actor.status.Term})
	} else {
		l.ref.Send(&MembersChanged{Members: next, Version: 3, Index: 3, Term: l.actor.status.Term})
		l.ref.Send(&MembersChanged{Members: old, Version: 2, Index: 2}) // from an image that is older
	}
	for range 20 {
		w.pass()
	}
	if g := l.ref.Membership(); g.Version != 3 || !slices.Equal(g.Conf.GetLearners(), []uint64{5}) {
		t.Errorf("the members are %v, by version %d", g.Conf, g.Version)
	}
}

// A leader of __meta that has not heard yet who its members shall be by now changes none: it would
// take out who came meanwhile, whose node goes on with that replica for ever.
func TestALateLeaderOfTheMetadataChangesNoMembers(t *testing.T) {
	c := &metadataHandler{machine: metadata.NewMachine()}
	for at, command := range []metadata.Command{
		{FormCluster: &metadata.FormCluster{ClusterID: "c", Founders: map[metadata.NodeID]uint64{1: 1}}},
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
		t.Errorf("__meta has the members of version %d", c.machine.Image().Meta.Version)
	}
}
