package adminapi

// Moves is the response body of GET /admin/moves.
type Moves struct {
	ClusterID      string           `json:"cluster_id"`
	MetadataLeader int32            `json:"metadata_leader"` // -1 if unknown
	Nodes          []NodeLoad       `json:"nodes"`
	Running        []RunningMove    `json:"running"`
	Planned        []PlannedMove    `json:"planned"`         // in priority order
	RemainingBytes int64            `json:"remaining_bytes"` // of the running moves
	BytesPerSecond float64          `json:"bytes_per_second"`
	Rejected       []RejectedChange `json:"rejected,omitempty"`
	LostReplicas   []LostReplica    `json:"lost_replicas,omitempty"` // on the queried node
}

// NodeLoad describes the replicas assigned to a node.
type NodeLoad struct {
	ID               int32  `json:"id"`
	State            string `json:"state"`
	Up               bool   `json:"up"` // reachable from the metadata leader
	Rack             string `json:"rack,omitempty"`
	Version          string `json:"version,omitempty"`
	Replicas         int    `json:"replicas"` // including incoming and departing replicas
	PreferredLeaders int    `json:"preferred_leaders"`
	SizeBytes        int64  `json:"size_bytes"`    // approximate
	MetadataRole     string `json:"metadata_role"` // voter, learner or none
	Drain            *Drain `json:"drain,omitempty"`
}

// Drain is the progress of a decommission.
type Drain struct {
	RemainingPartitions int     `json:"remaining_partitions"`
	RemainingBytes      int64   `json:"remaining_bytes"`
	RemainingSeconds    float64 `json:"remaining_seconds"` // -1 if unknown
}

// RunningMove is the progress of a reassignment.
type RunningMove struct {
	Topic         string  `json:"topic"`
	Partition     int32   `json:"partition"`
	AddingNodes   []int32 `json:"adding_nodes"`
	RemovingNodes []int32 `json:"removing_nodes"`
	// Progress is the fraction of the log on the slowest new replica, or -1 if unknown.
	Progress        float64 `json:"progress"`
	RemainingBytes  int64   `json:"remaining_bytes"`
	WaitReason      string  `json:"wait_reason,omitempty"`
	RejectedChanges int     `json:"rejected_changes,omitempty"` // Raft configuration changes that were retried
	StallReason     string  `json:"stall_reason,omitempty"`     // set if the move cannot complete
}

// PlannedMove is a reassignment that has not started.
type PlannedMove struct {
	Topic        string  `json:"topic"`
	Partition    int32   `json:"partition"`
	Reason       string  `json:"reason"`
	Voters       []int32 `json:"voters"` // node IDs, preferred leader first
	ReadReplicas []int32 `json:"read_replicas,omitempty"`
}

// RejectedChange is a planned change that the metadata rejected.
type RejectedChange struct {
	Subject        string  `json:"subject"`
	Reason         string  `json:"reason"`
	RetryInSeconds float64 `json:"retry_in_seconds"`
}

// LostReplica is a replica with unusable data.
type LostReplica struct {
	Topic             string `json:"topic"`
	Partition         int32  `json:"partition"`
	Replica           uint64 `json:"replica"`
	Cause             string `json:"cause"`
	NotReplacedReason string `json:"not_replaced_reason,omitempty"` // set while replacement is blocked
}

// PinnedPartition is an element of the GET /admin/pins response.
type PinnedPartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"` // node IDs, preferred leader first
}

// DecommissionPlan is the response body of GET /admin/decommission.
type DecommissionPlan struct {
	ClusterID string `json:"cluster_id"`
	Replicas  int    `json:"replicas"` // partition replicas that must leave the node
}

// ReplacementPlan is the response body of GET /admin/replace.
type ReplacementPlan struct {
	Consequences []string `json:"consequences"`       // empty if the replacement is safe
	Incarnation  uint64   `json:"incarnation,string"` // the disk that was evaluated
	Draining     bool     `json:"draining"`           // replacement does not cancel a decommission
}

// RecoveryPlan is the response body of /admin/recover.
type RecoveryPlan struct {
	ID                      string         `json:"id"` // changes with the cluster state
	LostNodes               []int32        `json:"lost_nodes"`
	Steps                   []RecoveryStep `json:"steps"`
	RecreatedPartitions     []string       `json:"recreated_partitions"`     // they have no surviving replica
	UnrecoverablePartitions []string       `json:"unrecoverable_partitions"` // they remain offline
	Consequences            []string       `json:"consequences"`             // of the preceding lists and lost settings
	IntactRaftGroups        int            `json:"intact_raft_groups"`
}

// RecoveryStep describes the recovery of a Raft group that has no quorum.
type RecoveryStep struct {
	Partition         string   `json:"partition"` // "<topic>-<partition>" or "__meta"
	Node              int32    `json:"node"`      // hosts the replica that continues
	Replica           uint64   `json:"replica"`
	LostReplicas      []uint64 `json:"lost_replicas"`
	SurvivingReplicas int      `json:"surviving_replicas"`
	Voters            int      `json:"voters"` // before the recovery
	HighWatermark     int64    `json:"high_watermark"`
	// UncommittedEntries counts the entries after the known commit index. The recovery commits them.
	UncommittedEntries uint64 `json:"uncommitted_entries"`
	Term               uint64 `json:"term"`
}

// Recovery records a past forced recovery.
type Recovery struct {
	TimeMS                  int64                `json:"time_ms"`
	LostNodes               []int32              `json:"lost_nodes"`
	RecoveredPartitions     []RecoveredPartition `json:"recovered_partitions"`
	RecreatedPartitions     []string             `json:"recreated_partitions,omitempty"`
	UnrecoverablePartitions []string             `json:"unrecoverable_partitions,omitempty"`
}

// RecoveredPartition identifies the log from which a partition continued. Records from
// HighWatermark onward may have been lost.
type RecoveredPartition struct {
	Partition     string `json:"partition"` // "<topic>-<partition>" or "__meta"
	Node          int32  `json:"node"`
	HighWatermark int64  `json:"high_watermark"`
}
