package node

import (
	"errors"

	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// receiver routes peer messages to the node's components.
type receiver struct{ n *Node }

var _ transport.Receiver = receiver{}

// HandleRaft implements transport.Receiver.
//
// Messages from unverified nodes are dropped, because metadata replicas have the same IDs in every
// cluster. When a connection fails, its messages are either delivered before the node-down
// notification or dropped. A heartbeat delivered afterwards would restore the failed leader and
// force the replica to wait for an election timeout.
func (r receiver) HandleRaft(from metadata.NodeID, messages []transport.RaftMessage) {
	r.n.members.RunIfVerified(from, func() {
		r.n.liveness.OnRaftMessages(from, messages)
		r.n.replicaMgr.DispatchRaftMessages(from, messages)
	})
}

// HandleNotification implements transport.Receiver.
func (r receiver) HandleNotification(from metadata.NodeID, kind string, body []byte) {
	var err error
	switch {
	case !r.n.members.CheckVerified(from):
	case kind == membership.RunReportKind:
		err = r.n.members.HandleRunReport(from, body)
	default:
		err = errors.New("unknown notification type; the peer may be running a newer version")
	}
	if err != nil {
		r.n.nodeCtx.Log.Warn("failed to handle peer notification", "from", from, "type", kind, "error", err)
	}
}

// HandleChunkRequest implements transport.Receiver. It ignores nodes that are not verified members.
func (r receiver) HandleChunkRequest(from metadata.NodeID, request *raft.ChunkRequest) {
	if r.n.members.CheckVerified(from) {
		r.n.replicaMgr.HandleChunkRequest(from, request)
	}
}

// HandleChunk implements transport.Receiver. It ignores nodes that are not verified members.
func (r receiver) HandleChunk(from metadata.NodeID, chunk *raft.Chunk) {
	if r.n.members.CheckVerified(from) {
		r.n.liveness.OnBulkReceived(from)
		r.n.replicaMgr.HandleChunk(chunk)
	}
}

// HandleRPC implements transport.Receiver.
func (r receiver) HandleRPC(from metadata.NodeID, kind string, body []byte, reply func([]byte, error)) {
	r.n.members.HandleRPC(from, kind, body, reply)
}

// Unreachable implements transport.Receiver.
func (r receiver) Unreachable(s storage.RaftGroupID, to storage.ReplicaID) {
	r.n.replicaMgr.ReportUnreachable(s, to)
}

// OnPeerStateChange implements transport.Receiver.
func (r receiver) OnPeerStateChange(peer metadata.NodeID, up bool) {
	r.n.observer.LogPeerState(peer, up, r.n.leaders.AnnouncedShutdown(peer))
	if up {
		r.n.nodeCtx.StartTask(func() {
			r.n.leaders.SendFullState(peer)
			r.n.space.NotifyPeer(peer)
		})
	} else {
		r.n.members.OnPeerDisconnected(peer)
		r.n.replicaMgr.ReportNodeDown(peer)
	}
	r.n.nodeCtx.PeerConnChanged.Fire()
	r.n.leaders.Updates().Fire()
}

// registerRPCHandlers registers the inter-node RPC handlers of all components.
func (n *Node) registerRPCHandlers() {
	t := n.rpcs
	n.leaders.RegisterRPCs(t)
	n.space.RegisterRPCs(t)
	n.replicaMgr.RegisterRPCs(t)
	n.controller.RegisterRPCs(t)
	mirrorHost{n}.registerRPCs(t)
	n.observer.RegisterRPCs(t)
	n.backups.RegisterRPCs(t)
	n.tiered.archiver.RegisterRPCs(t)
	n.transactions.RegisterRPCs(t)
	n.shares.RegisterRPCs(t)
	n.liveness.RegisterRPCs(t)
	n.meta.RegisterRPCs(t)
	n.clock.RegisterRPCs(t)
	n.members.RegisterRPCs(t)
}
