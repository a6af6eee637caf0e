// Package transport carries Raft messages, RPCs and notifications between nodes. Each node runs one
// protoactor remote per traffic class (control and bulk), with an outbound actor and a byte-based
// flow control window per peer. Snapshot messages are sent to actor PIDs and delivered by
// protoactor remoting (see snapshot.go).
package transport

import (
	"context"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Address holds a node's control and bulk endpoints.
type Address struct {
	Control string // host:port
	Bulk    string // host:port
}

// RaftMessage is a message addressed to a replica of a Raft group.
type RaftMessage struct {
	RaftGroup storage.RaftGroupID
	Message   *raftpb.Message // nil for a received heartbeat until Decode is called
	// Wire is the read-only encoding of a heartbeat. It is optional when sending.
	Wire []byte
	// Traces holds the trace contexts of any traced entries. Arrived is the receive time of a
	// traced message. Tracing does not modify Message.
	Traces  []tracing.EntryTrace
	Arrived latency.Timestamp
	// Backlog is set by the sender if it holds a Permit for the message.
	Backlog bool
}

// IsBulk reports whether the message travels on the bulk connection.
func (m RaftMessage) IsBulk() bool { return trafficClassOf(m.Message) == bulk }

// Receiver handles incoming peer messages. Its methods run on transport goroutines. They must not
// block or, unless noted, retain slice arguments.
type Receiver interface {
	// HandleRaft delivers one peer's Raft messages, in send order per Raft group and traffic class.
	// Messages from or to etcd/raft's local storage threads are dropped beforehand or rejected by
	// Decode.
	HandleRaft(from metadata.NodeID, messages []RaftMessage)
	// HandleRPC handles a request. It must call reply exactly once, possibly later and from another
	// goroutine.
	HandleRPC(from metadata.NodeID, kind string, body []byte, reply func(body []byte, err error))
	// HandleNotification delivers a one-way message, in send order per traffic class. It may retain
	// body.
	HandleNotification(from metadata.NodeID, kind string, body []byte)
	// HandleChunkRequest delivers a request for snapshot chunks. The receiver may retain it.
	HandleChunkRequest(from metadata.NodeID, request *raft.ChunkRequest)
	// HandleChunk delivers a snapshot chunk with a verified checksum. The receiver may retain it.
	HandleChunk(from metadata.NodeID, chunk *raft.Chunk)
	// OnPeerStateChange reports that the control connection to a peer went up or down.
	OnPeerStateChange(peer metadata.NodeID, up bool)
	// Unreachable reports that a message was dropped because the connection to its peer is down.
	Unreachable(s storage.RaftGroupID, to storage.ReplicaID)
}

// Transport manages a node's peer connections. It is safe for concurrent use.
type Transport interface {
	// Start starts listening and delivers messages to r. It must be called once.
	Start(r Receiver) error
	// Addresses returns the listen and advertised addresses after Start. They are empty for
	// in-memory transports.
	Addresses() (listen, advertised Address)
	// SetPeer adds a peer or updates its address. RemovePeer removes and disconnects a peer.
	SetPeer(n metadata.NodeID, a Address)
	RemovePeer(n metadata.NodeID)
	// Window returns the flow control window of the bulk connection to a peer. It is never nil.
	Window(to metadata.NodeID) *Window
	// Send queues a Raft message without blocking. If the peer is down, the message is dropped and
	// reported to Receiver.Unreachable. Entries and snapshots are never dropped otherwise, so the
	// caller must check the peer's Window first. Other messages are dropped silently while their
	// window is full.
	Send(to metadata.NodeID, m RaftMessage)
	// SendHeartbeats queues a batch of heartbeats and takes ownership of the slice.
	SendHeartbeats(to metadata.NodeID, heartbeats []RaftMessage)
	// Flush transmits any messages buffered by Send.
	Flush()
	// Call sends an RPC to a peer and waits for the response. A handler error is returned as a
	// *RemoteError.
	Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error)
	// Notify sends a small one-way notification, which may be lost. It never blocks.
	Notify(to metadata.NodeID, kind string, body []byte)
	// RequestChunks requests snapshot chunks from a peer. It never blocks. The request may be lost.
	RequestChunks(to metadata.NodeID, request *raft.ChunkRequest)
	// SendChunk queues a snapshot chunk without blocking. It returns false if the peer is down. The
	// caller must hold a Permit for the chunk's entries, and must not modify them afterwards.
	SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool
	// CallAddress is like Call, but targets the node at a control address. Joining nodes use it to
	// discover the cluster.
	CallAddress(ctx context.Context, address, kind string, body []byte) ([]byte, error)
	// Stats returns per-peer statistics, sorted by node ID.
	Stats() []PeerStats
	// RejectedConnections returns the number of connections closed because peer authentication
	// failed.
	RejectedConnections() uint64
	// Up reports whether the control connection to a peer is up. The transport does not time out a
	// silent peer; package nodehealth decides whether a peer is alive.
	Up(n metadata.NodeID) bool
	// FailCalls fails the RPCs that are waiting for a peer. The connections stay open.
	FailCalls(n metadata.NodeID)
	// Reconnect closes the connections to a peer that is up, and dials again. It does not block.
	Reconnect(n metadata.NodeID)
	// Stop closes all connections.
	Stop()
}

// RemoteError is an error returned by a peer's RPC handler.
type RemoteError struct {
	Text string `json:"Text"`
}

func (e *RemoteError) Error() string { return e.Text }
