package membership

import (
	"log/slog"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// The result comes from the Raft group's leader and is cached. Without a leader it is unknown.
func TestIsReplicaExpendableQueriesLeader(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 3, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	leaders := leadership.New(nodeCtx, nil, nil)
	local, leader := rpc.NewRegistry(nodeCtx), rpc.NewRegistry(nodeCtx)
	leaders.RegisterRPCs(local)
	// Node 1 leads Raft groups 3 and 4 in epoch 1.
	local.Dispatch(1, "announce-leaders", []byte{3, 1, 1, 0, 0, 0, 4, 1, 2, 0, 0, 0}, func([]byte, error) {})
	calls := 0
	expendableRPC.Handle(leader, func(from, node metadata.NodeID) ([]storage.RaftGroupID, error) {
		calls++
		if node != 3 {
			t.Errorf("request is for node %d, want 3", node)
		}
		return []storage.RaftGroupID{4}, nil
	})
	nodeCtx.Transport = &directTransport{registry: leader}
	nodeCtx.SetHealth(nodehealth.HealthyView(3, 1))
	m := New(nodeCtx, Options{Leaders: leaders})
	for _, c := range []struct {
		raftGroup         storage.RaftGroupID
		expendable, known bool
	}{{3, false, true}, {4, true, true}, {5, false, false}} {
		if expendable, known := m.IsReplicaExpendable(c.raftGroup); expendable != c.expendable || known != c.known {
			t.Errorf("Raft group %d: unexpected expendable = %v, known = %v", c.raftGroup, expendable, known)
		}
	}
	if calls != 1 {
		t.Errorf("node 1 received %d requests, want 1", calls)
	}
}
