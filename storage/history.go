package storage

import "errors"

// These parts of the node record let nodes detect and separate the two histories that result if a
// rolled-back disk is used before a peer that knows its later state is reachable (ADR 10).

// RunStart describes a run that exchanged Raft messages with a peer.
type RunStart struct {
	Run // DurableVersion is the store version at the start of the run
	// HadQuorum is never set: the previous release gives up its store for a run that has it.
	HadQuorum bool `json:"HadQuorum,omitempty"`
}

// Disk identifies a data directory.
type Disk struct {
	Node        NodeID `json:"Node"`
	Incarnation uint64 `json:"Incarnation"`
}

// Separation records that this node and a peer have seen different histories of a disk, which can
// belong to one of them.
type Separation struct {
	Peer       Disk `json:"Peer"`
	RolledBack Disk `json:"RolledBack"`
	// Conflict is empty only if an earlier release has compared the logs, and found no difference.
	Conflict string `json:"Conflict,omitempty"`
}

// LogsAgreed reports whether the two nodes have continued together, without the rolled-back disk.
func (s Separation) LogsAgreed() bool { return s.Conflict == "" }

// Displacement is the decision of an earlier release to continue from a rolled-back disk without
// this store.
type Displacement struct {
	RolledBack NodeID `json:"RolledBack"`
	// Losses describes the data that the cluster may lack, in one line per partition.
	Losses []string `json:"Losses,omitempty"`
}

// ErrDisplaced is matched by the cause of a quarantine if the store is intact, and may hold the
// only copy of acknowledged records. Only an operator deletes such a store.
var ErrDisplaced = errors.New("records were displaced")
