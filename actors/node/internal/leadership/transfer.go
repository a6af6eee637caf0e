package leadership

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	transferTimeout       = 5 * time.Second        // total time allowed for a transfer
	transferRetryInterval = 500 * time.Millisecond // Raft abandons a transfer silently, so it is retried
)

// transferRequest is the JSON request of transferRPC.
type transferRequest struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	To        metadata.NodeID     `json:"To"`
}

// Transfer moves the leadership of a Raft group to the given node and waits up to transferTimeout
// for completion.
func (mgr *Manager) Transfer(ctx context.Context, s storage.RaftGroupID, to metadata.NodeID) error {
	ctx, cancel := mgr.nodeCtx.Timeout(ctx, transferTimeout)
	defer cancel()

	transferred := func() bool {
		leader := mgr.LeaderOf(s)
		return leader.Known && leader.Node == to
	}
	for ctx.Err() == nil {
		mgr.requestTransfer(ctx, transferRequest{RaftGroup: s, To: to})

		waitCtx, cancelWait := mgr.nodeCtx.Timeout(ctx, transferRetryInterval)
		err := mgr.WaitUntil(waitCtx, transferred)
		cancelWait()
		if err == nil {
			return nil
		}
	}

	return protocol.Errorf(kerr.RequestTimedOut,
		"timed out transferring leadership to node %d: check that it is up and has caught up", to)
}

// requestTransfer sends the request to the current leader, which may be local.
func (mgr *Manager) requestTransfer(ctx context.Context, t transferRequest) {
	leader := mgr.LeaderOf(t.RaftGroup)
	switch {
	case !leader.Known:
		// Transfer retries, and the leader may be known by then.
	case leader.Node == mgr.nodeCtx.ID:
		_, _ = mgr.handleTransfer(mgr.nodeCtx.ID, t)
	default:
		if _, err := transferRPC.Call(ctx, mgr.nodeCtx.Transport, leader.Node, t); err != nil {
			mgr.nodeCtx.Log.Debug("leadership transfer request failed",
				"leader", leader.Node, "raft_group", t.RaftGroup, "error", err)
		}
	}
}

// transferRPC requests a leadership transfer. The response acknowledges only the request.
var transferRPC = rpc.Method[transferRequest, rpc.Empty]{Name: "transfer"}

// handleTransfer instructs the local replica to transfer its leadership.
func (mgr *Manager) handleTransfer(_ metadata.NodeID, t transferRequest) (empty rpc.Empty, err error) {
	ref := mgr.replicas.Get(t.RaftGroup)
	if ref == nil {
		return empty, nil
	}

	for _, m := range ref.Members() {
		if m.Node == t.To {
			ref.Send(&replica.TransferLeadership{To: m.Replica})
			break
		}
	}
	return empty, nil
}
