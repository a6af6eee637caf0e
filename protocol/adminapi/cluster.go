package adminapi

import "time"

// ClusterStatus is the response body of GET /admin/status.
type ClusterStatus struct {
	ClusterID      string           `json:"cluster_id"`
	Healthy        bool             `json:"healthy"`
	MetadataLeader int32            `json:"metadata_leader"` // -1 if unknown
	Features       map[string]int16 `json:"features"`
	Nodes          []NodeHealth     `json:"nodes"`
	Partitions     PartitionCounts  `json:"partitions"`
	Problems       []Problem        `json:"problems"` // most severe first
	Findings       []Finding        `json:"findings"`
	Recoveries     []Recovery       `json:"recoveries,omitempty"`
	// RecoveringNodes lists the nodes whose replicas are catching up or being rebuilt.
	RecoveringNodes []RecoveringNode `json:"recovering_nodes"`
	// OwnerID prefixes the cluster's keys in the object store. It is empty until the first write.
	OwnerID string `json:"owner_id,omitempty"`
	// FormerOwnerIDs lists the IDs whose objects the cluster no longer owns or deletes.
	FormerOwnerIDs []string `json:"former_owner_ids,omitempty"`
}

// NodeHealth is the health summary of one node.
type NodeHealth struct {
	ID               int32  `json:"id"`
	Up               bool   `json:"up"`
	State            string `json:"state"` // active, maintenance, draining or replacing
	Version          string `json:"version"`
	Rack             string `json:"rack,omitempty"`
	KafkaAddress     string `json:"kafka_address"` // of the first advertised listener
	MetadataVoter    bool   `json:"metadata_voter"`
	Replicas         int    `json:"replicas"`
	PreferredLeaders int    `json:"preferred_leaders"`
	Leaders          int    `json:"leaders"`
	DiskUsedBytes    int64  `json:"disk_used_bytes"`
	DiskFreeBytes    int64  `json:"disk_free_bytes"`
	// Listeners is empty if the node is down or unresponsive.
	Listeners []Listener `json:"listeners,omitempty"`
	// UnsupportedFileSystem names the data directory's file system, unless it is ext4 or XFS.
	UnsupportedFileSystem string `json:"unsupported_file_system,omitempty"`
}

// Versions is the response body of GET /version. A later build reads it to decide whether it can
// join the cluster.
type Versions struct {
	Features map[string]int16 `json:"features"` // the cluster's feature levels
	Nodes    []NodeVersion    `json:"nodes"`    // the responding node, followed by the other members
}

// NodeVersion describes the build that a node is running. Only ID is set if the node is down.
type NodeVersion struct {
	ID              int32  `json:"id"`
	Version         string `json:"version"` // empty if the node does not report it to its peers
	MinPeerProtocol int    `json:"min_peer_protocol"`
	MaxPeerProtocol int    `json:"max_peer_protocol"`
}

// Listener is an advertised Kafka listener.
type Listener struct {
	Name    string `json:"name"`
	Address string `json:"address"` // host:port
	TLS     bool   `json:"tls"`
}

// RecoveringNode is the progress of a node's catch-up or rebuild.
type RecoveringNode struct {
	Node     int32  `json:"node"`
	State    string `json:"state"`    // measuring, shrinking, growing or stalled
	Replicas int    `json:"replicas"` // that have not caught up
	// RebuildingReplicas is the subset of Replicas that replaces lost replicas.
	RebuildingReplicas int     `json:"rebuilding_replicas"`
	RemainingBytes     int64   `json:"remaining_bytes"`
	BytesPerSecond     float64 `json:"bytes_per_second"` // received; -1 if unknown
	// GrowthBytesPerSecond is the change of RemainingBytes. It is negative if the backlog shrinks.
	GrowthBytesPerSecond float64 `json:"growth_bytes_per_second"`
	RemainingSeconds     float64 `json:"remaining_seconds"` // -1 unless the state is shrinking
}

// PartitionCounts counts partitions and replicas by state. All counts exclude the metadata
// Raft group.
type PartitionCounts struct {
	Total               int `json:"total"`
	Leaderless          int `json:"leaderless"`
	UnderReplicated     int `json:"under_replicated"`
	Moving              int `json:"moving"`
	QuarantinedReplicas int `json:"quarantined_replicas"`
	LaggingReplicas     int `json:"lagging_replicas"`
	ReadReplicas        int `json:"read_replicas"`
}

// Problem is an abnormal condition of the cluster, a node or a partition.
type Problem struct {
	Kind          string  `json:"kind"`
	Severity      string  `json:"severity"`            // critical, warning or info
	Harmless      bool    `json:"harmless"`            // leaves the cluster healthy
	Node          int32   `json:"node"`                // -1 if not specific to a node
	Partition     string  `json:"partition,omitempty"` // "<topic>-<partition>" or "__meta"
	Replica       uint64  `json:"replica,omitempty"`
	DurationMS    int64   `json:"duration_ms,omitempty"`
	Reason        string  `json:"reason"`
	CausedByNodes []int32 `json:"caused_by_nodes,omitempty"` // faulty nodes
	// AwaitedNodes lists the nodes whose catch-up a leaderless partition's new leader waits for.
	AwaitedNodes []int32 `json:"awaited_nodes,omitempty"`
	// RootCauseIndex is the index in ClusterStatus.Problems of the problem that causes this one. A
	// root cause has its own index.
	RootCauseIndex int `json:"root_cause_index"`
}

// Finding explains the cause of problems.
type Finding struct {
	Code     string   `json:"code,omitempty"`
	Fault    bool     `json:"fault"` // false for normal behavior and inconclusive results
	Cause    string   `json:"cause"`
	Evidence []string `json:"evidence"`
	Remedies []string `json:"remedies"`
	Nodes    []int32  `json:"nodes,omitempty"` // the faulty nodes
}

// NodeStatus is the response body of GET /admin/node.
type NodeStatus struct {
	ID                  int32  `json:"id"`
	ClusterID           string `json:"cluster_id"`
	MetadataLeader      int32  `json:"metadata_leader"` // -1 if unknown
	Joined              bool   `json:"joined"`
	Draining            bool   `json:"draining"`
	Replicas            int    `json:"replicas"` // including the metadata replica
	Leaders             int    `json:"leaders"`
	LeaderlessReplicas  int    `json:"leaderless_replicas"`
	CatchingUpReplicas  int    `json:"catching_up_replicas"` // voters that have not been in sync since startup
	QuarantinedReplicas int64  `json:"quarantined_replicas"`
	SnapshotsInstalled  int64  `json:"snapshots_installed"` // since startup
	DiskState           string `json:"disk_state"`          // ok, low or full
	DiskFreeBytes       int64  `json:"disk_free_bytes"`
	// InFlight counts the resources held for clients. All counts are zero on an idle node.
	InFlight map[string]int64 `json:"in_flight"`
}

// RestartCheck is the response body of GET /admin/can-restart.
type RestartCheck struct {
	Safe    bool     `json:"safe"`
	Reasons []string `json:"reasons"`
}

// Connection is an element of the GET /admin/connections response.
type Connection struct {
	Node             *int32    `json:"node"` // nil if the node has an older version
	Listener         string    `json:"listener"`
	Address          string    `json:"address"` // host:port
	Principal        string    `json:"principal"`
	ClientID         string    `json:"client_id"` // from the latest request
	Software         string    `json:"software"`  // name and version, if reported
	ConnectedAt      time.Time `json:"connected_at"`
	InFlightRequests int64     `json:"in_flight_requests"`
	Mechanism        string    `json:"mechanism"` // SASL mechanism or mTLS; empty if anonymous
}

// ConnectionList is the response body of GET /admin/connections/all.
type ConnectionList struct {
	Connections  []Connection `json:"connections"`   // oldest first
	MissingNodes []int32      `json:"missing_nodes"` // nodes whose connections are unknown
}

// Replica is an element of the GET /admin/topic response.
type Replica struct {
	Partition  int32  `json:"partition"`
	Node       int32  `json:"node"`
	Replica    uint64 `json:"replica"`
	Role       string `json:"role"` // leader, voter or reader
	Up         bool   `json:"up"`
	InSync     bool   `json:"in_sync"`
	Pending    bool   `json:"pending"`     // has not reached its assigned role yet
	Leaving    bool   `json:"leaving"`     // a voter that is removed when the current move finishes
	LagEntries int64  `json:"lag_entries"` // -1 if the leader did not report it
	LagMS      int64  `json:"lag_ms"`
}

// Progress is the response body of GET /debug/progress. A replica applies only entries that are
// committed and durable on its own disk, so the node retains every entry up to these indexes.
type Progress struct {
	MetadataIndex uint64 `json:"metadata_index"` // of the node's metadata image
	// Replicas lists the partition replicas that this image assigns to the node, by Raft group.
	Replicas []ReplicaProgress `json:"replicas"`
}

// ReplicaProgress is a partition replica's position in its Raft log.
type ReplicaProgress struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	RaftGroup uint64 `json:"raft_group"`
	Applied   uint64 `json:"applied"` // 0 if the replica is not running
}
