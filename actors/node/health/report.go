package health

import (
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Report is what a node tells of itself. JSON between nodes.
type Report struct {
	Node     metadata.NodeID `json:"Node"`
	Version  string          `json:"Version"`
	Draining bool            `json:"Draining"` // it hands its leaderships over, in order to stop
	Replicas int             `json:"Replicas"` // that run, __meta's included
	Leaders  int             `json:"Leaders"`  // of them
	DiskUsed int64           `json:"DiskUsed"`
	DiskFree int64           `json:"DiskFree"` // 0 if unknown

	Quarantined []Quarantined `json:"Quarantined"` // replicas out of service
	SetAside    []SetAside    `json:"SetAside"`    // damaged stores that the node has put aside
	// members of shards that the node leads which lack something for longer than SlowAfter, or are not
	// heard of
	Behind []Behind `json:"Behind"`
	Waits  []Wait   `json:"Waits"` // what waits longer than SlowAfter
	// transactions and members of groups that the node coordinates and that hold others back for long
	Held []Held `json:"Held,omitempty"`
	// transactions in partitions that the node leads which are open for longer than any may be
	Late []Late `json:"Late,omitempty"`
	// of shards that the node leads and whose members change
	Members []Members `json:"Members,omitempty"`
}

// Members are the nodes of those that vote in a shard, in one set or, while members are exchanged,
// in two; -1 for a replica that the metadata does not know any more.
type Members struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	Sets      [][]metadata.NodeID `json:"Sets"`
}

// Quarantined is a replica that is out of service, and why.
type Quarantined struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	Replica   storage.ReplicaID   `json:"Replica"`
	Cause     string              `json:"Cause"`
}

// SetAside is a damaged store of which nothing is used any more.
type SetAside struct {
	Dir   string `json:"Dir"`
	Bytes int64  `json:"Bytes"`
	Cause string `json:"Cause"`
	MS    int64  `json:"MS"` // since when
}

// Behind is a member that does not have the whole log of its shard.
type Behind struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	Replica   storage.ReplicaID   `json:"Replica"`
	Node      metadata.NodeID     `json:"Node"`
	Learner   bool                `json:"Learner"`
	InReach   bool                `json:"InReach"` // heard of lately
	Entries   uint64              `json:"Entries"` // that it is not known to have
	MS        int64               `json:"MS"`      // for how long the oldest of them has been in the log
}

// Wait is something that does not go on, and in which phase it is.
type Wait struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	Replica   storage.ReplicaID   `json:"Replica"`
	Phase     Phase               `json:"Phase"`
	MS        int64               `json:"MS"`     // since when
	Detail    string              `json:"Detail"` // whom or what for
}

// Held is a transaction behind which those wait who read what is committed, or a member that keeps
// others of its group from what they are to read.
type Held struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`  // one of the transaction's partitions
	MS        int64               `json:"MS"`     // since when they wait
	Reason    string              `json:"Reason"` // whose it is, and what ends it
	// Shards are the first of its partitions.
	RaftGroups []storage.RaftGroupID `json:"Shards,omitempty"`
}

// Late is a transaction that is open in a partition for so long that its coordinator should have
// ended it.
type Late struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	Producer  int64               `json:"Producer"`
	Epoch     int16               `json:"Epoch"`
	Offset    int64               `json:"Offset"` // of its first record
	MS        int64               `json:"MS"`     // since then
}

// HeldUp is a group that has read a partition up to an open transaction, and not what is behind it.
type HeldUp struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	Group     string              `json:"Group"`
}

// Phase is what a replica, or a node, waits in.
type Phase string

// The phases.
const (
	Electing Phase = "electing"           // no leader, although a majority could elect one
	NoQuorum Phase = "waiting for quorum" // too few of its voters are up
	// elected, and the first entry of its term is not committed yet
	Beginning  Phase = "beginning to lead"
	Syncing    Phase = "syncing"     // the disk does not answer
	CatchingUp Phase = "catching up" // a member lacks entries
)

// SlowAfter is how many ms a wait lasts before it is named.
const SlowAfter = 5_000
