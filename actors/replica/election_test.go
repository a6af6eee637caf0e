package replica

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Restarted nodes may have different persisted preference orders. A bare quorum must elect a leader
// for any combination, even with synchronized ticks.
func TestElectionSucceedsWithEqualRanks(t *testing.T) {
	orders := [][]int{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {2, 3, 1}, {3, 1, 2}, {3, 2, 1}}
	cases := [][][]int{
		{{1, 2, 3, 4, 5}, {2, 1, 3, 4, 5}, {3, 1, 2, 4, 5}},
		{{1, 2, 3, 4, 5}, {2, 1, 3, 4, 5}, {1, 2, 3, 4, 5}},
	}
	for _, one := range orders {
		for _, other := range orders {
			cases = append(cases, [][]int{one, other})
		}
	}

	for _, known := range cases {
		t.Run(fmt.Sprint(known), func(t *testing.T) { newGroupWithPreferences(t, known...).electInLockstep(300) })
	}
}

// A single split vote does not override the preference order.
func TestPreferredReplicaWinsAfterSplitVote(t *testing.T) {
	w := newGroupWithPreferences(t, []int{2, 1, 3}, []int{2, 1, 3})

	w.nodes[0].actor.replica.Campaign()
	leader := w.electInLockstep(300)

	checkEqual(t, "leader", leader.id, 2)
	checkEqual(t, "number of elections", leader.actor.status.Term-raft.BootstrapPosition.Term, 2)
}

// newGroupWithPreferences returns a Raft group with one starting replica per preference order. The
// remaining replicas are down.
func newGroupWithPreferences(t *testing.T, orders ...[]int) *testGroup {
	w := newRaftGroup(t, len(orders[0]))
	w.nodes = w.nodes[:len(orders)]
	for i, n := range w.nodes {
		n.actor.members = nil
		for _, id := range orders[i] {
			n.actor.members = append(n.actor.members, Member{Replica: storage.ReplicaID(id), Node: metadata.NodeID(id)})
		}
	}
	return w
}

// electInLockstep ticks all nodes simultaneously until a leader is elected.
func (g *testGroup) electInLockstep(maxTicks int) *testNode {
	for range maxTicks {
		for g.exchangeMessages() {
		}
		if leader := g.leader(); leader != nil {
			return leader
		}
		for _, n := range g.nodes {
			n.ref.Send(&Tick{1})
		}
	}

	g.t.Fatalf("no leader after %d ticks and %d elections",
		maxTicks, g.nodes[0].actor.status.Term-raft.BootstrapPosition.Term)
	return nil
}

// exchangeMessages runs every actor before delivering any message, so that messages cross in
// flight. It reports whether any actor had work.
func (g *testGroup) exchangeMessages() (progressed bool) {
	for _, n := range g.nodes {
		if all := n.mailbox; len(all) > 0 {
			n.mailbox, progressed = nil, true
			n.actor.HandleBatch(all)
		}
	}

	for _, n := range g.nodes {
		all := n.sent
		n.sent = nil
		for _, s := range all {
			g.deliverMessage(n.id, s)
		}
	}
	return progressed
}
