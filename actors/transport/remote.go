// Package transport carries messages between the nodes: two protoactor remotes a node (control and
// bulk), one link actor per peer on each, frames, byte windows, and questions with an answer.
// Snapshot messages are sent to actor PIDs and delivered by protoactor remoting (see snapshot.go).
package transport

import (
	"context"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Address is where a node's two remotes listen.
type Address struct {
	Control string // host:port
	Bulk    string // host:port
}

// Raft is one raft message of one shard.
type Raft struct {
	RaftGroup storage.RaftGroupID
	Message   *raftpb.Message // nil of a beat that came over a link, until Decode
	// Wire is the encoding of a beat: of one that is sent, if its sender has it already, and of one
	// that came. Not to be changed.
	Wire []byte
	// Marks are of entries in the message that are traced, nil for most; Arrived is when such a
	// message came over the link. The message itself does not change by being traced.
	Marks   []tracing.EntryTrace
	Arrived latency.Timestamp
}

// Receiver gets what peers send. Its methods are called by link actors: they must not block and
// must not keep the slice.
type Receiver interface {
	// Raft delivers raft messages of one peer, in the order sent per lane, except that later
	// messages can overtake a MsgSnap. Messages whose From or To is a local storage thread of
	// etcd/raft were dropped already, or are by Decode.
	Raft(from metadata.NodeID, messages []Raft)
	// Ask delivers a question; reply is called exactly once, now or later, from any goroutine.
	Ask(from metadata.NodeID, kind string, body []byte, reply func(body []byte, err error))
	// Told delivers what a peer told, in the order told per lane. It may keep the body.
	Told(from metadata.NodeID, kind string, body []byte)
	// ChunkRequest delivers a request for snapshot chunks. The receiver may retain it.
	ChunkRequest(from metadata.NodeID, request *raft.ChunkRequest)
	// Chunk delivers a snapshot chunk with a verified checksum. The receiver may retain it.
	Chunk(from metadata.NodeID, chunk *raft.Chunk)
	// Linked tells that the control link to a peer came up or went down.
	Linked(peer metadata.NodeID, up bool)
	// Unreachable tells that messages of this shard to this replica were dropped: raft must probe
	// again.
	Unreachable(s storage.RaftGroupID, to storage.ReplicaID)
}

// Links are a node's connections to its peers. Safe for any number of goroutines.
type Links interface {
	// Start begins to listen and to deliver. Called once.
	Start(r Receiver) error
	// Addresses are where the links listen and what peers are told, known once they have started;
	// empty of links that bind nothing.
	Addresses() (listen, advertised Address)
	// SetPeer adds a peer or changes its address; RemovePeer forgets it and ends its connection.
	SetPeer(n metadata.NodeID, a Address)
	RemovePeer(n metadata.NodeID)
	// Send hands a raft message to a peer. It never blocks; what a link that is down or whose window
	// is full cannot take is dropped and reported by Unreachable.
	Send(to metadata.NodeID, m Raft)
	// SendAll sends many beats at once, and keeps the slice.
	SendAll(to metadata.NodeID, beats []Raft)
	// Flush tells that a turn ended: what was sent goes out now. (Send may gather until Flush.)
	Flush()
	// Call puts a question to a peer and waits for the answer. An error answered by the other side is a
	// *RemoteError.
	Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error)
	// Tell sends a small one-way notification, which may be lost. It never blocks.
	Tell(to metadata.NodeID, kind string, body []byte)
	// RequestChunks requests snapshot chunks from a peer. It never blocks. The request may be lost.
	RequestChunks(to metadata.NodeID, request *raft.ChunkRequest)
	// SendChunk queues a snapshot chunk without blocking. It returns false if the peer is down or its
	// window is full. The caller must not modify the chunk's entries afterwards.
	SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool
	// AskAt is Ask to whatever node listens at a control address: how a node that knows nobody yet
	// finds the cluster.
	AskAt(ctx context.Context, address, kind string, body []byte) ([]byte, error)
	// Read returns what was exchanged with each peer, in order of node.
	Read() []PeerReading
	// Refused is how many connections were ended because the other side did not prove who it is.
	Refused() uint64
	// Up reports whether the control link to a peer is up.
	Up(n metadata.NodeID) bool
	// Stop ends all connections.
	Stop()
}

// RemoteError is an error that the asked node answered.
type RemoteError struct {
	Text string `json:"Text"`
}

func (e *RemoteError) Error() string { return e.Text }
