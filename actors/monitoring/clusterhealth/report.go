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

	TLSListeners []string `json:"TLSListeners,omitempty"` // names of the Kafka listeners that use TLS

	Quarantined       []Quarantined      `json:"Quarantined"`       // replicas out of service
	QuarantinedStores []QuarantinedStore `json:"QuarantinedStores"` // corrupt stores retained on disk
	// Local replicas with damaged entries, including those whose readers still wait for the repair.
	PendingRepairs []PendingRepair `json:"PendingRepairs,omitempty"`
	// Followers of this node's leaders that are unresponsive or have lagged for longer than
	// StallThresholdMS.
	Lagging []LaggingReplica `json:"Lagging"`
	// The problems that the node has detected itself. See AddConditions.
	Conditions []Condition `json:"Conditions"`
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
	// See storage.Usage. It is no Condition, because it is normal for tests and development.
	UnsupportedFileSystem string `json:"UnsupportedFileSystem,omitempty"`
}

// AddConditions appends the conditions, each with the severity and harmlessness of its kind.
func (r *Report) AddConditions(conditions ...Condition) {
	for _, c := range conditions {
		info := c.Kind.info()
		c.Severity = info.severity
		c.Harmless = info.harmless
		r.Conditions = append(r.Conditions, c)
	}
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

// Condition is a problem that a node has detected in itself or in one of its replicas.
type Condition struct {
	Kind      Kind                `json:"Kind"`
	Phase     Phase               `json:"Phase,omitempty"` // only if Kind is Waiting, LogCorrupt or RepairWaiting
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`       // 0 for the whole node
	Replica   storage.ReplicaID   `json:"Replica"`
	MS        int64               `json:"MS"` // duration in milliseconds; 0 if unknown
	Detail    string              `json:"Detail"`

	// Report.AddConditions sets these fields for receivers that do not know the kind. Otherwise, a
	// harmless kind from a newer release would make the cluster unhealthy, and stall its upgrade.
	Severity Severity `json:"Severity"`
	Harmless bool     `json:"Harmless"`
}

// Suspension is background work that is suspended or overdue. Its node reports it as WorkSuspended.
type Suspension struct {
	Work      string              // such as "compaction"
	RaftGroup storage.RaftGroupID // 0 for the whole node
	Detail    string              // the reason and its remedy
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

// Phase is the step in which a replica or node is Waiting, or that a corrupt log blocks. Any other
// condition has its own Kind.
type Phase string

// Phases. The values are sent between nodes and must not change.
const (
	Electing       Phase = "electing"           // no leader, although a majority could elect one
	NoQuorum       Phase = "waiting for quorum" // too few of its voters are up
	BecomingLeader Phase = "becoming leader"    // the new leader has not committed an entry in its term
	Syncing        Phase = "syncing"            // waiting for a disk sync
	CannotStart    Phase = "cannot start"       // it must replay corrupt entries, so it does not vote
)

// StallThresholdMS is the time in milliseconds after which a wait is reported as a stall.
const StallThresholdMS = 5_000
