package membership

import (
	"log/slog"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// near are links to a node that is up.
type near struct{ heard }

func (near) Up(metadata.NodeID) bool { return true }

// A node asks whoever leads a shard whether that can do without what it holds of it; without a
// leader nobody knows.
func TestWhoLeadsTellsWhatIsNotNeeded(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 3, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	leaders := leadership.New(nodeCtx, nil, nil)
	told, leader := rpc.NewRegistry(nodeCtx), rpc.NewRegistry(nodeCtx)
	leaders.RegisterRPCs(told)
	// node 1 leads the shards 3 and 4 in epoch 1
	told.Dispatch(1, "lead", []byte{3, 1, 1, 0, 4, 1, 2, 0}, func([]byte, error) {})
	asked := 0
	expendableRPC.Handle(leader, func(from, node metadata.NodeID) ([]storage.RaftGroupID, error) {
		asked++
		if node != 3 {
			t.Errorf("it is asked what node %d holds", node)
		}
		return []storage.RaftGroupID{4}, nil
	})
	nodeCtx.Transport = &near{heard{by: leader}}
	m := New(nodeCtx, Options{Leaders: leaders})
	for _, c := range []struct {
		raftGroup     storage.RaftGroupID
		spared, known bool
	}{{3, false, true}, {4, true, true}, {5, false, false}} {
		if spared, known := m.IsReplicaExpendable(c.raftGroup); spared != c.spared || known != c.known {
			t.Errorf("shard %d: %v, %v", c.raftGroup, spared, known)
		}
	}
	if asked != 1 {
		t.Errorf("node 1 was asked %d times in a moment", asked)
	}
}
