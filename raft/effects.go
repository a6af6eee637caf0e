package raft

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// Effects is the work that a replica's owner must perform after Ready. The fields may be processed
// in any order, but the order within each field must be preserved.
type Effects struct {
	// Messages must be sent to other replicas. Delivery is best effort.
	Messages []*raftpb.Message
	// Backlogs lists the followers that wait for GrantBacklog. Every Ready repeats the list.
	Backlogs []Backlog
	// Writes must be submitted to the group commit writer in order, after all earlier writes. The
	// owner calls Written as each becomes durable.
	Writes []storage.Append
	// Applied contains the newly applied entries.
	Applied []Applied
	// ChunkRequests must be sent to other replicas, which respond with Chunks. Delivery is best
	// effort.
	ChunkRequests []*ChunkRequest
	// Confirmed is the ID of the latest leadership confirmation acknowledged by a quorum, or 0.
	// This replica was the leader when that confirmation was requested.
	Confirmed uint64
	// Reads are the responses to ReadIndex calls.
	Reads []ReadState
	// Restored is the index of a snapshot that replaced the state machine and log before the
	// entries in Applied, or 0.
	Restored uint64
}

// Backlog identifies a follower whose next entries or snapshot offer wait for bandwidth.
type Backlog struct {
	To storage.ReplicaID
	// Uncommitted is set if none of these entries is committed, so a write may be waiting for them.
	Uncommitted bool
}

// Applied is a committed entry and its state machine result.
type Applied struct {
	Index, Term uint64
	Data        []byte // nil for empty and membership entries
	Result      any
}

// pendingWrite is a submitted write that is not yet reported durable, and the responses that depend
// on it.
type pendingWrite struct {
	entries      []*raftpb.Entry
	isChunk      bool                // writes downloaded entries to the next generation
	chunkEntries []*raftpb.Entry     // the downloaded entries
	snapshot     *storage.Checkpoint // received from the leader; replaces the log
	checkpoint   *storage.Checkpoint // created locally
	start        storage.Position    // log start after the write
	commit       uint64              // commit index after the write
	responses    []*raftpb.Message
	submittedAt  uint64 // in ticks
}

// Role is a replica's current Raft role.
type Role uint8

// A pre-candidate is reported as Candidate. Any non-voter, including a non-member, is reported as
// Learner.
const (
	Follower Role = iota
	Candidate
	Leader
	Learner
)

// Status describes a replica's role and log progress.
type Status struct {
	Role        Role              `json:"Role"`
	Term        uint64            `json:"Term"`
	Leader      storage.ReplicaID `json:"Leader"` // 0 if unknown
	Last        uint64            `json:"Last"`   // last entry in the log, durable or not
	Commit      uint64            `json:"Commit"`
	Applied     uint64            `json:"Applied"`
	Established bool              `json:"Established"` // leader that has applied an entry of its term
	Transferee  storage.ReplicaID `json:"Transferee"`
	Elections   uint64            `json:"Elections"` // elections this replica started since it was opened
}

// isDuplicateAppend reports whether sent already contains an append equivalent to m. When appends
// are reordered, etcd/raft retransmits on every rejection and acknowledgement, so the message count
// can grow exponentially. Deduplicating within each Ready stops this amplification.
func isDuplicateAppend(m *raftpb.Message, sent []*raftpb.Message) bool {
	return slices.ContainsFunc(sent, func(s *raftpb.Message) bool {
		if s.GetType() != raftpb.MsgApp || s.GetTo() != m.GetTo() {
			return false
		}
		sameRange := s.GetIndex() == m.GetIndex() && len(s.Entries) == len(m.Entries)
		return sameRange && s.GetCommit() == m.GetCommit()
	})
}
