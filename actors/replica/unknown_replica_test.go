package replica

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// If all peers were replaced while a node was down, it must respond to unknown replicas to catch
// up.
func TestUnknownReplicasAreRoutable(t *testing.T) {
	a := &Actor{ref: &Ref{}, members: Members{{Replica: 1, Node: 10}, {Replica: 2, Node: 20}}}
	receive := func(from uint64, node metadata.NodeID) {
		a.recordUnknownSender(&Step{From: node, Message: &raftpb.Message{From: &from}})
	}
	want := func(r storage.ReplicaID, node metadata.NodeID) {
		t.Helper()
		if got := a.nodeOf(r); got != node {
			t.Errorf("replica %d is on node %d, want %d", r, got, node)
		}
	}

	want(7, noNode)
	receive(7, 30)
	receive(1, 99) // metadata takes precedence for members
	want(7, 30)
	want(1, 10)

	receive(7, 40) // the sender moved
	want(7, 40)

	// New members replace both the old members and the recorded senders.
	a.onMembersChanged(&MembersChanged{Members: Members{{Replica: 7, Node: 50}}})
	want(7, 50)
	want(1, noNode)
}
