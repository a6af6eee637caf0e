package rpc

import (
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// notifyTimeout is the timeout for a peer to acknowledge a notification.
const notifyTimeout = time.Second

// Notify makes a best-effort RPC that has an empty response. Failures are logged and not retried.
func Notify[T any](nodeCtx *nodectx.Node, peer metadata.NodeID, method Method[T, Empty], req T) {
	ctx, cancel := nodeCtx.Timeout(nodeCtx.Context, notifyTimeout)
	defer cancel()
	if _, err := method.Call(ctx, nodeCtx.Transport, peer, req); err != nil {
		nodeCtx.Log.Debug("failed to notify peer", "peer", peer, "rpc", method.Name, "error", err)
	}
}
