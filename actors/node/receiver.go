package node

import (
	"github.com/troupe-mq/troupe/actors/node/internal/liveness"
	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// receiver routes peer messages to the node's components.
type receiver struct {
	*services
	liveness   *liveness.Monitor
	replicaMgr *replicamgr.Manager
	observer   *status.Observer
}

var _ transport.Receiver = receiver{}

// HandleRaft implements transport.Receiver.
//
// Messages from unverified nodes are dropped, because metadata replicas have the same IDs in every
// cluster. When a connection fails, its messages are either delivered before the node-down
// notification or dropped. A heartbeat delivered afterwards would restore the failed leader and
// force the replica to wait for an election timeout.
func (r receiver) HandleRaft(from metadata.NodeID, messages []transport.RaftMessage) {
	r.liveness.OnRaftMessages(from, messages)
	r.members.RunIfVerified(from, func() { r.replicaMgr.DispatchRaftMessages(from, messages) })
}

// HandleNotification implements transport.Receiver.
func (r receiver) HandleNotification(from metadata.NodeID, kind string, body []byte) {
	r.liveness.OnControlReceived(from)

	var err error
	switch {
	case !r.members.CheckVerified(from):
		// Notifications from nodes that are not verified members are ignored.
	case kind == liveness.ReportKind:
		err = r.liveness.HandleReport(from, body)
	case kind == membership.RunReportKind:
		err = r.members.HandleRunReport(from, body)
	default:
		// A newer build may send a type that its peers can do without.
	}

	if err != nil {
		r.nodeCtx.Log.Warn("failed to handle peer notification", "from", from, "type", kind, "error", err)
	}
}

// HandleChunkRequest implements transport.Receiver. It ignores nodes that are not verified members.
func (r receiver) HandleChunkRequest(from metadata.NodeID, request *raft.ChunkRequest) {
	if r.members.CheckVerified(from) {
		r.replicaMgr.HandleChunkRequest(from, request)
	}
}

// HandleChunk implements transport.Receiver. It ignores nodes that are not verified members.
func (r receiver) HandleChunk(from metadata.NodeID, chunk *raft.Chunk) {
	if r.members.CheckVerified(from) {
		r.liveness.OnBulkReceived(from)
		r.replicaMgr.HandleChunk(chunk)
	}
}

// HandleRPC implements transport.Receiver.
func (r receiver) HandleRPC(from metadata.NodeID, kind string, body []byte, reply func([]byte, error)) {
	r.liveness.OnControlReceived(from)
	r.members.HandleRPC(from, kind, body, reply)
}

// Unreachable implements transport.Receiver.
func (r receiver) Unreachable(s storage.RaftGroupID, to storage.ReplicaID) {
	r.replicaMgr.ReportUnreachable(s, to)
}

// OnPeerStateChange implements transport.Receiver.
func (r receiver) OnPeerStateChange(peer metadata.NodeID, up bool) {
	if !up {
		r.members.OnPeerDisconnected(peer)
	}

	r.liveness.OnConnectionChange(peer, up)
	r.nodeCtx.PeerConnChanged.Fire()
}

// onPeerHealthChange updates a peer that has come up, or fails over from one that has gone down.
func (r receiver) onPeerHealthChange(peer metadata.NodeID, s nodehealth.Status) {
	if s.Alive() {
		r.nodeCtx.StartTask(func() {
			r.leaders.SendFullState(peer)
			r.space.NotifyPeer(peer)
		})
	} else {
		r.nodeCtx.Transport.FailCalls(peer)
		r.replicaMgr.ReportNodeDown(peer)
	}

	r.observer.LogPeerState(peer, s.Alive(), s.Stopping)
}
