package raft

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage"
)

// etcd/raft announces each new commit index with an empty append, which every follower
// acknowledges. For a single record this is half of all messages. The next append or heartbeat also
// carries the commit index, so the leader defers the empty append unless the follower has active
// readers. Followers report this in every append response. Readers on older versions, which do not
// set the flag, wait at most one heartbeat interval.

// hasReadersContext is the MsgAppResp context of a replica with active readers. etcd/raft ignores
// the context of this message type.
var hasReadersContext = []byte{1}

// attachReaderFlag marks an append response if this replica has active readers.
func (r *Replica) attachReaderFlag(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgAppResp && r.read != nil && r.read() {
		m.Context = hasReadersContext
	}
}

// deferredCommits is the leader's state for deferring commit-only appends.
type deferredCommits struct {
	hasReaders map[storage.ReplicaID]bool            // followers with active readers
	deferred   map[storage.ReplicaID]*raftpb.Message // latest unsent append per follower
	// heartbeatAcked is set if a heartbeat response arrived since the last Ready. An empty append
	// may then be a probe for lost entries.
	heartbeatAcked bool
}

// handleReaderFlag records the reader flag of an append response. When the flag changes, it sends
// any deferred append so that a new reader does not wait.
func (r *Replica) handleReaderFlag(m *raftpb.Message) {
	from, read := storage.ReplicaID(m.GetFrom()), len(m.GetContext()) > 0
	if r.role != Leader || read == r.alone.hasReaders[from] {
		return
	}
	if r.alone.hasReaders == nil {
		r.alone.hasReaders = make(map[storage.ReplicaID]bool)
	}
	r.alone.hasReaders[from] = read
	if deferred := r.alone.deferred[from]; deferred != nil {
		r.out = append(r.out, deferred)
		delete(r.alone.deferred, from)
	}
}

// maybeDeferCommit defers a commit-only append and reports whether it did. It never defers if the
// leader needs the response (the follower is being probed or a heartbeat was just acknowledged),
// during a membership change, which takes effect when applied, or during a leadership transfer.
func (r *Replica) maybeDeferCommit(m *raftpb.Message) bool {
	to := storage.ReplicaID(m.GetTo())
	switch {
	case len(m.Entries) > 0:
		delete(r.alone.deferred, to)
		return false
	case r.role != Leader, r.read == nil, r.alone.hasReaders[to], r.alone.heartbeatAcked, r.handing.to != 0:
		return false
	case r.changing.proposed != 0, len(r.conf.GetVotersOutgoing()) > 0, !r.isReplicating(m.GetTo()):
		return false
	}
	if r.alone.deferred == nil {
		r.alone.deferred = make(map[storage.ReplicaID]*raftpb.Message)
	}
	r.alone.deferred[to] = m
	return true
}

// isReplicating reports whether the follower is in StateReplicate.
func (r *Replica) isReplicating(to uint64) bool {
	replicating := false
	r.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == to {
			replicating = p.State == tracker.StateReplicate
		}
	})
	return replicating
}
