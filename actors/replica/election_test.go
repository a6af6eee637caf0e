package replica

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Nodes that start have the metadata that they kept, and so each may have another order of
// preference. A bare majority elects a leader whatever these are, though its clocks tick together.
func TestReplicasOfTheSameRankElectALeader(t *testing.T) {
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
		t.Run(fmt.Sprint(known), func(t *testing.T) { startedWith(t, known...).electInStep(300) })
	}
}

// One vote that is split says nothing against the order of preference.
func TestThePreferredReplicaWinsAfterASplitVote(t *testing.T) {
	w := startedWith(t, []int{2, 1, 3}, []int{2, 1, 3})
	w.nodes[0].actor.replica.Campaign()
	leader := w.electInStep(300)
	if votes := leader.actor.status.Term - raft.BootstrapPosition.Term; leader.id != 2 || votes != 2 {
		t.Errorf("replica %d leads after %d votes, want replica 2 after 2", leader.id, votes)
	}
}

// startedWith is a shard whose first replicas are about to start, each with an order of preference
// of its own. The others are gone.
func startedWith(t *testing.T, orders ...[]int) *trio {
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

// electInStep has ticks pass on all nodes at the same moments until there is a leader.
func (w *trio) electInStep(most int) *trioNode {
	for range most {
		for w.cross() {
		}
		if leader := w.leader(); leader != nil {
			return leader
		}
		for _, n := range w.nodes {
			n.ref.Send(&Tick{1})
		}
	}
	w.t.Fatalf("there is no leader after %d ticks and %d votes", most, w.nodes[0].actor.status.Term-raft.BootstrapPosition.Term)
	return nil
}

// cross has all take a turn before any message is carried, so that these cross on their way. It
// reports whether anybody had something to do.
func (w *trio) cross() (some bool) {
	for _, n := range w.nodes {
		if all := n.mailbox; len(all) > 0 {
			n.mailbox, some = nil, true
			n.actor.HandleBatch(all)
		}
	}
	for _, n := range w.nodes {
		all := n.sent
		n.sent = nil
		for _, s := range all {
			w.carry(n.id, s)
		}
	}
	return some
}
