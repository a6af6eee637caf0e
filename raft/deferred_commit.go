package raft

import (
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage"
)

// etcd/raft announces each new commit index with an empty append, which every follower
// acknowledges. For a single record this is half of all messages. The next append or heartbeat also
// carries the commit index, so the leader defers the empty append unless the follower has active
// readers. Followers report this in every append response.

// hasReadersContext is the MsgAppResp context of a replica with active readers. etcd/raft ignores
// the context of this message type.
var hasReadersContext = []byte{1}

// attachReaderFlag marks an append response if this replica has active readers.
func (r *Replica) attachReaderFlag(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgAppResp && r.hasReaders != nil && r.hasReaders() {
		m.Context = hasReadersContext
	}
}

// deferredCommits is the leader's state for deferring commit-only appends.
type deferredCommits struct {
	hasReaders map[storage.ReplicaID]bool            // followers with active readers
	deferred   map[storage.ReplicaID]*raftpb.Message // latest unsent append per follower
}

// handleReaderFlag records the reader flag of an append response. When the flag changes, it sends
// any deferred append so that a new reader does not wait.
func (r *Replica) handleReaderFlag(m *raftpb.Message) {
	from := storage.ReplicaID(m.GetFrom())
	hasReaders := len(m.GetContext()) > 0
	if r.role != Leader || hasReaders == r.commits.hasReaders[from] {
		return
	}

	if r.commits.hasReaders == nil {
		r.commits.hasReaders = make(map[storage.ReplicaID]bool)
	}
	r.commits.hasReaders[from] = hasReaders

	if deferred := r.commits.deferred[from]; deferred != nil {
		r.outbox = append(r.outbox, deferred)
		delete(r.commits.deferred, from)
	}
}

// maybeDeferCommit defers a commit-only append and reports whether it did. It never defers if the
// leader needs the response (the follower is being probed or a heartbeat was just acknowledged),
// during a membership change, which takes effect when applied, or during a leadership transfer.
func (r *Replica) maybeDeferCommit(m *raftpb.Message) bool {
	to := storage.ReplicaID(m.GetTo())
	if len(m.Entries) > 0 {
		// This append also carries the commit index, so it supersedes a deferred append.
		delete(r.commits.deferred, to)
		return false
	}

	mayHaveReaders := r.hasReaders == nil || r.commits.hasReaders[to]
	if r.role != Leader || mayHaveReaders {
		return false
	}

	isReconfiguring := r.reconfig.proposedIndex != 0 || len(r.conf.GetVotersOutgoing()) > 0
	if isReconfiguring || r.IsTransferring() {
		return false
	}

	s := r.streams.find(to)
	needsResponse := s == nil || s.checkDue || s.progress.State != tracker.StateReplicate
	if needsResponse {
		return false
	}

	if r.commits.deferred == nil {
		r.commits.deferred = make(map[storage.ReplicaID]*raftpb.Message)
	}
	r.commits.deferred[to] = m
	return true
}
