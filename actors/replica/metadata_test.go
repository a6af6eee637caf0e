package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// openMetadata opens the metadata replica in n's store, discarding any earlier actor like a crash.
func (n *testNode) openMetadata(members Members, publish func(*metadata.Image)) {
	states, err := n.store.Replicas()
	if err != nil {
		n.group.t.Fatal(err)
	}

	n.mailbox, n.sent = nil, nil
	n.ref, err = OpenMetadata(Options{
		RaftGroup: metadata.MetaRaftGroup, Replica: states[0].Replica, Self: n.id, Members: members,
		State: states[0], Store: n.store, Node: n,
	}, metadata.LocalConfig{Node: n.id}, func(a *Actor) (Mailbox, error) {
		n.actor = a
		return func(m any) { n.mailbox = append(n.mailbox, m) }, nil
	}, publish)
	if err != nil {
		n.group.t.Fatal(err)
	}
}

// A replica that restarts without a quorum publishes the last image that it had applied, and no
// older image before it.
func TestMetadataNeverRevertsAfterRestart(t *testing.T) {
	w := &testGroup{t: t}
	members := Members{{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 3, Node: 3}}
	applied := map[metadata.NodeID]uint64{}
	for _, m := range members {
		n := &testNode{group: w, id: m.Node, store: memory.New()}
		initial := raft.Bootstrap(metadata.MetaRaftGroup, m.Replica, []storage.ReplicaID{1, 2, 3}, nil)
		if err := n.store.Write([]storage.Append{initial}); err != nil {
			t.Fatal(err)
		}
		n.openMetadata(members, func(i *metadata.Image) { applied[n.id] = i.Index })
		w.nodes = append(w.nodes, n)
	}
	w.runUntilIdle()

	var result CommandResult
	w.leader().ref.Send(&Command{
		Command: metadata.Command{FormCluster: &metadata.FormCluster{
			ClusterID: "c", InitialNodes: map[metadata.NodeID]uint64{1: 1},
		}},
		Done: func(r CommandResult) { result = r },
	})
	w.run()

	if result.Index == 0 {
		t.Fatalf("got command result %+v, want a nonzero index", result)
	}
	for _, n := range w.nodes {
		if applied[n.id] != result.Index {
			t.Fatalf("node %d applied index %d, want %d", n.id, applied[n.id], result.Index)
		}
	}

	// Restart each replica in isolation, so that it cannot learn the commit index from a peer.
	for _, n := range w.nodes {
		w.isolated = n.id
		var replayed []uint64
		n.openMetadata(members, func(i *metadata.Image) { replayed = append(replayed, i.Index) })
		n.actor.HandleBatch(n.mailbox)

		if len(replayed) == 0 || replayed[0] != result.Index {
			t.Errorf("node %d published the indexes %v after a restart, want %d first", n.id, replayed, result.Index)
		}
	}
}
