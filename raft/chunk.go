package raft

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// Chunk is a range of log entries sent in response to a ChunkRequest.
type Chunk struct {
	RaftGroup   storage.RaftGroupID
	To          storage.ReplicaID // requesting replica
	Stream      uint64            // stream ID from the request
	Seq         uint64            // sequence number, counted from the request's Seq
	Unavailable bool              // the source cannot serve the requested range
	First       uint64            // index of the first entry
	// Committed confirms that the entries of a repair are committed.
	Committed bool
	// StartTerm is set in a repair if the source has deleted the requested entry. It is the term of
	// the entry before First, where the source's log starts.
	StartTerm uint64
	// Entries are consecutive. A chunk without entries only states the source's position, so that
	// the requester can detect lost chunks. It has the Seq and First of the next chunk.
	Entries []*raftpb.Entry
}

// ChunkRequest requests a log range as a stream of chunks with credit-based flow control. Requests
// may be lost, and are repeated while no chunk arrives.
type ChunkRequest struct {
	RaftGroup storage.RaftGroupID
	From      storage.ReplicaID // requesting replica
	To        storage.ReplicaID // source replica
	Stream    uint64            // incremented on every stream restart
	Seq       uint64            // sequence number of the chunk starting at Next
	Next      uint64            // first index not yet received
	Upto      uint64            // last requested index, inclusive
	Credit    uint64            // the source may send chunks with Seq < Credit
	// Anchor is optional in a repair. It is a position of the requester's log at or after Upto, and
	// lets a source serve entries although it has not learned of their commit.
	Anchor storage.Position
}

// maxChunkEntries limits the entries per chunk so that a chunk always fits in one storage.Append.
const maxChunkEntries = 2000
