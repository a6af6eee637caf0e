package raft

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"
)

// ReadState is the response to a ReadIndex request.
type ReadState struct {
	ID    uint64 // request ID
	Index uint64 // at least the index of every entry that was committed before the request
}

// readContextBytes is the length of a ReadIndex request context: the ID and one byte of padding,
// which distinguishes it from the context of ConfirmLeadership.
const readContextBytes = 9

// ReadIndex requests the commit index from the leader, which confirms it with a quorum. Any member
// may call it. The response appears in Effects.Reads. The request may be dropped, so the caller
// must retry. id must be unique across restarts, because a response can outlive the process.
func (r *Replica) ReadIndex(id uint64) {
	if r.node.BasicStatus().RaftState == raft.StateLeader && !r.servesReads() {
		return
	}

	ctx := make([]byte, readContextBytes)
	binary.BigEndian.PutUint64(ctx, id)
	r.node.ReadIndex(ctx)
}

// servesReads reports whether this replica is the leader and has applied an entry of its term.
// etcd/raft omits the second check for a single voter, but the commit index is not synced here
// and can be too low after a crash.
func (r *Replica) servesReads() bool {
	return r.node.BasicStatus().RaftState == raft.StateLeader && r.applied.Term == r.term()
}

// addReadState records the response to a ReadIndex or ConfirmLeadership call.
func (e *Effects) addReadState(s raft.ReadState) {
	id := binary.BigEndian.Uint64(s.RequestCtx)
	if len(s.RequestCtx) == readContextBytes {
		e.Reads = append(e.Reads, ReadState{ID: id, Index: s.Index})
		return
	}
	e.Confirmed = max(e.Confirmed, id)
}
