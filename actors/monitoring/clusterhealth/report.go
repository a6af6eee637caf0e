package clusterhealth

import (
	"github.com/troupe-mq/troupe/actors/monitoring/backlog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Report is a node's health report, sent between nodes as JSON.
type Report struct {
	Node     metadata.NodeID `json:"Node"`
	Version  string          `json:"Version"`
	Draining bool            `json:"Draining"` // transferring leaderships before shutdown
	Replicas int             `json:"Replicas"` // running replicas, including the metadata replica
	Leaders  int             `json:"Leaders"`  // running replicas that are leaders
	DiskUsed int64           `json:"DiskUsed"`
	DiskFree int64           `json:"DiskFree"` // 0 if unknown

	Quarantined       []Quarantined      `json:"Quarantined"`       // replicas out of service
	QuarantinedStores []QuarantinedStore `json:"QuarantinedStores"` // corrupt stores retained on disk
	// Followers of this node's leaders that are unresponsive or have lagged for longer than
	// StallThresholdMS.
	Lagging []LaggingReplica `json:"Lagging"`
	Stalls  []Stall          `json:"Stalls"` // operations stalled for longer than StallThresholdMS
	// Transactions and group members, coordinated by this node, that have blocked consumers for a
	// long time.
	Blockers []Blocker `json:"Blockers,omitempty"`
	// Transactions in partitions led by this node that exceed the maximum transaction timeout.
	OverdueTxns []OverdueTxn `json:"OverdueTxns,omitempty"`
	// Voters of the Raft groups led by this node that are changing membership.
	Members []VoterSets `json:"Members,omitempty"`
	// Replicas in service that have led, or matched a leader's log, since the node started.
	Confirmed []storage.ReplicaID `json:"Confirmed,omitempty"`
	// Nodes whose replicas are catching up or being rebuilt. Only the metadata leader reports them.
	Recovering []backlog.Recovery `json:"Recovering,omitempty"`
	// Incomplete is set if a replica or coordinator did not respond in time.
	Incomplete bool `json:"Incomplete,omitempty"`
}

// VoterSets lists the voter nodes of a Raft group: one set, or two during joint consensus. A
// replica that is no longer in the metadata appears as -1.
type VoterSets struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Sets      [][]metadata.NodeID `json:"Sets"`
}

// Quarantined identifies an out-of-service replica and the cause.
type Quarantined struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Replica   storage.ReplicaID   `json:"Replica"`
	Cause     string              `json:"Cause"`
}

// QuarantinedStore is a corrupt store that remains on disk but is no longer used.
type QuarantinedStore struct {
	Dir   string `json:"Dir"`
	Bytes int64  `json:"Bytes"`
	Cause string `json:"Cause"`
	MS    int64  `json:"MS"` // milliseconds since quarantine
}

// LaggingReplica is a follower that lacks part of the leader's log.
type LaggingReplica struct {
	RaftGroup    storage.RaftGroupID `json:"RaftGroup"`
	Replica      storage.ReplicaID   `json:"Replica"`
	Node         metadata.NodeID     `json:"Node"`
	Learner      bool                `json:"Learner"`
	RecentActive bool                `json:"RecentActive"` // responded recently
	Entries      uint64              `json:"Entries"`      // unacknowledged entries
	MS           int64               `json:"MS"`           // age of the oldest unacknowledged entry, in milliseconds
}

// Stall describes a replica or node operation that is not progressing.
type Stall struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Replica   storage.ReplicaID   `json:"Replica"`
	Phase     Phase               `json:"Phase"`
	MS        int64               `json:"MS"`     // duration in milliseconds
	Detail    string              `json:"Detail"` // the awaited node or resource
}

// Blocker is an open transaction that blocks read_committed consumers, or a group member that
// blocks a rebalance.
type Blocker struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"` // one of the transaction's partitions
	MS        int64               `json:"MS"`        // duration in milliseconds
	Reason    string              `json:"Reason"`    // names the owner and the remedy
	// RaftGroups holds the first few partitions of the transaction.
	RaftGroups []storage.RaftGroupID `json:"RaftGroups,omitempty"`
}

// OverdueTxn is an open transaction that its coordinator should already have timed out.
type OverdueTxn struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Producer  int64               `json:"Producer"`
	Epoch     int16               `json:"Epoch"`
	Offset    int64               `json:"Offset"` // offset of the transaction's first record
	MS        int64               `json:"MS"`     // age in milliseconds
}

// BlockedGroup is a consumer group whose position in a partition is stuck at an open transaction.
type BlockedGroup struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Group     string              `json:"Group"`
}

// Phase is the state in which a replica or node is stalled.
type Phase string

// Stall phases. The values are sent between nodes and must not change.
const (
	Electing Phase = "electing"           // no leader, although a majority could elect one
	NoQuorum Phase = "waiting for quorum" // too few of its voters are up
	// BecomingLeader means that the new leader has not yet committed an entry in its term.
	BecomingLeader Phase = "becoming leader"
	Syncing        Phase = "syncing"                // waiting for a disk sync
	CatchingUp     Phase = "catching up"            // a member lacks entries
	Archiving      Phase = "archiving"              // a tiered storage operation fails
	ReadingRemote  Phase = "reading remote records" // a read from the object store fails
	CorruptLog     Phase = "corrupt log"            // a part of the only voter's log is unreadable
	ReadingLog     Phase = "reading the log"        // a read of local data that may be intact fails
	// FailingRequests means that a partition's requests fail for a reason that no other phase
	// explains.
	FailingRequests Phase = "failing requests"
	// These conditions apply to the whole node.
	ClaimingBucket Phase = "confirming bucket ownership"
	PoolFilling    Phase = "resource pool nearly full"
	BackupFailed   Phase = "backup failing"
	BackupOmitting Phase = "backup omitting topics"
	Impaired       Phase = "impaired"
	Fenced         Phase = "fenced"
	RejectingConns Phase = "rejecting clients"
	ApplyingFile   Phase = "applying startup file"
	OutOfSpace     Phase = "out of disk space"
	// Writes are slow, either because of the disk or because the process lacks CPU time.
	WaitingForDisk Phase = "waiting for the disk"
	WaitingForCPU  Phase = "waiting for a CPU"
	// CheckingSchemas means that a schema compilation or a record validation is overdue.
	CheckingSchemas Phase = "checking schemas"
	// This background work is suspended or overdue.
	EnforcingRetention Phase = "retention"
	ExpiringProducers  Phase = "producer expiration"
	Compacting         Phase = "compaction"
	BalancingLeaders   Phase = "leader balancing"
	MovingReplicas     Phase = "replica moves"
)

// StallThresholdMS is the time in milliseconds after which a wait is reported as a stall.
const StallThresholdMS = 5_000
