package metadata

import (
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage"
)

// Command is one metadata change. Exactly one pointer is set. It is encoded as a version byte
// followed by JSON (see Encode), so older versions can read commands with additional fields.
type Command struct {
	FormCluster         *FormCluster         `json:"FormCluster,omitempty"`
	RegisterNode        *RegisterNode        `json:"RegisterNode,omitempty"`
	CreateTopic         *CreateTopic         `json:"CreateTopic,omitempty"`
	DeleteTopic         *DeleteTopic         `json:"DeleteTopic,omitempty"`
	CreatePartitions    *CreatePartitions    `json:"CreatePartitions,omitempty"`
	FinishRestore       *FinishRestore       `json:"FinishRestore,omitempty"`
	UpdateBucket        *UpdateBucket        `json:"UpdateBucket,omitempty"`
	AlterConfigs        *AlterConfigs        `json:"AlterConfigs,omitempty"`
	AllocateProducerIDs *AllocateProducerIDs `json:"AllocateProducerIDs,omitempty"`
	AlterReplicas       *AlterReplicas       `json:"AlterReplicas,omitempty"`
	ReportMembership    *ReportMembership    `json:"ReportMembership,omitempty"`
	ReplaceReplica      *ReplaceReplica      `json:"ReplaceReplica,omitempty"`
	SetMaintenance      *SetMaintenance      `json:"SetMaintenance,omitempty"`
	DrainNode           *DrainNode           `json:"DrainNode,omitempty"`
	ReplaceNode         *ReplaceNode         `json:"ReplaceNode,omitempty"`
	RemoveNode          *RemoveNode          `json:"RemoveNode,omitempty"`
	UpdateFeatures      *UpdateFeatures      `json:"UpdateFeatures,omitempty"`
	RecordRecovery      *RecordRecovery      `json:"RecordRecovery,omitempty"`
	CreateACLs          *CreateACLs          `json:"CreateACLs,omitempty"`
	DeleteACLs          *DeleteACLs          `json:"DeleteACLs,omitempty"`
	AlterClientQuotas   *AlterClientQuotas   `json:"AlterClientQuotas,omitempty"`
	AlterCredentials    *AlterCredentials    `json:"AlterCredentials,omitempty"`
	AlterGroup          *AlterGroup          `json:"AlterGroup,omitempty"`
	AlterTokens         *AlterTokens         `json:"AlterTokens,omitempty"`
	AlterMirror         *AlterMirror         `json:"AlterMirror,omitempty"`
	AlterClientMetrics  *AlterClientMetrics  `json:"AlterClientMetrics,omitempty"`
	UnpinReplicas       *UnpinReplicas       `json:"UnpinReplicas,omitempty"`
	CancelMove          *CancelMove          `json:"CancelMove,omitempty"`
	RecreatePartition   *RecreatePartition   `json:"RecreatePartition,omitempty"`

	// Caller is the tenant that requested the change. It is zero for anonymous clients and for nodes.
	Caller fairshare.Tenant `json:"Caller,omitzero"`

	// raw is the original encoding of a decoded command, or nil. A decoded command must not be
	// modified.
	raw []byte
}

// FormCluster sets the cluster ID and the initial members of the metadata Raft group. Only the
// first such command has an effect.
type FormCluster struct {
	ClusterID    string            `json:"ClusterID"`
	InitialNodes map[NodeID]uint64 `json:"InitialNodes"` // incarnation by node
	// Levels are the initial feature levels. Omitted features start at their minimum.
	Levels map[string]int16 `json:"Levels,omitempty"`
}

// RegisterNode adds a node or updates its self-reported properties. A new node is assigned a
// metadata replica. A node ID belongs to its first incarnation until the node is removed or its
// disk is declared lost; other incarnations are rejected with DUPLICATE_BROKER_REGISTRATION.
// Retired incarnations are always rejected. So is a node that does not support the cluster's
// feature levels. A registration replaces the whole previous record, except for its State.
type RegisterNode struct {
	Node Node `json:"Node"`
}

// CreateTopic creates a topic with the given placement. Raft group and replica IDs are allocated on
// apply.
type CreateTopic struct {
	Name      string     `json:"Name"`
	ID        TopicID    `json:"ID"`
	Internal  bool       `json:"Internal"`
	Placement [][]NodeID `json:"Placement"` // nodes per partition, preferred leader first
	// RestoredFrom sets Topic.RestoredFrom and Topic.Restoring.
	RestoredFrom string `json:"RestoredFrom,omitempty"`
	// TargetVoters is the desired replication factor if there are not yet enough nodes for it. 0
	// means the number of placed replicas.
	TargetVoters int               `json:"TargetVoters,omitempty"`
	Mirror       *TopicMirror      `json:"Mirror,omitempty"`
	Configs      map[string]string `json:"Configs"`
	Pin          bool              `json:"Pin,omitempty"` // sets Partition.Pinned
}

// DeleteTopic deletes a topic by id. It is rejected if the topic has deletion protection.
type DeleteTopic struct {
	ID TopicID `json:"ID"`
}

// CreatePartitions adds partitions. It is rejected unless the topic has exactly From partitions.
type CreatePartitions struct {
	ID           TopicID    `json:"ID"`
	From         int        `json:"From"`
	Placement    [][]NodeID `json:"Placement"`
	TargetVoters int        `json:"TargetVoters,omitempty"` // as in CreateTopic
	Pin          bool       `json:"Pin,omitempty"`          // as in CreateTopic
}

// AlterConfigs changes the configs of one topic or node. The caller must validate the values. A nil
// value removes the setting.
type AlterConfigs struct {
	Topic *TopicID           `json:"Topic,omitempty"` // mutually exclusive with Node
	Node  *NodeID            `json:"Node,omitempty"`  // DefaultNode for all
	Set   map[string]*string `json:"Set"`
	// Replace removes all settings absent from Set, as in Kafka's AlterConfigs. Otherwise they are
	// retained, as in IncrementalAlterConfigs.
	Replace      bool               `json:"Replace"`
	Precondition ConfigPrecondition `json:"Precondition,omitempty"`
}

// AllocateProducerIDs reserves Count unused producer IDs. Forced recovery also uses it to skip Raft
// group and replica IDs that lost nodes may have allocated (see SkipIDsCommand).
type AllocateProducerIDs struct {
	Count int64 `json:"Count"`
	// Random, unless it is 0, selects the number of unused IDs that precede the reserved IDs.
	Random         uint64              `json:"Random,omitempty"`
	SkipRaftGroups storage.RaftGroupID `json:"SkipRaftGroups,omitempty"`
	SkipReplicas   storage.ReplicaID   `json:"SkipReplicas,omitempty"`
}

// ProducerIDBlockSize is the number of producer IDs that a node reserves at a time, as in Kafka.
const ProducerIDBlockSize = 1000

// A producer can reach another cluster with its ID, for example after a failover. If that cluster
// issued the same ID, it would discard one producer's batches as duplicates of the other's. Blocks
// therefore begin at random IDs, which no configuration or copied state determines.
const (
	// The first block is far above the IDs of Kafka, which allocates from 0, and below 2⁵³, so that
	// JSON tools represent IDs exactly.
	minProducerID       = 1 << 50
	firstProducerIDSpan = 1 << 52
	// maxProducerIDGap limits the gap before a later block. The gaps separate clusters that began
	// as copies of the same disks.
	maxProducerIDGap = 1 << 32
	// contiguousProducerIDs is the ID from which gaps are omitted, so that IDs cannot overflow.
	contiguousProducerIDs = 1 << 62
)

// ProducerIDBlockCommand returns a command that reserves ProducerIDBlockSize IDs. The caller must
// pass a new random number for each command.
func ProducerIDBlockCommand(random uint64) Command {
	return Command{AllocateProducerIDs: &AllocateProducerIDs{Count: ProducerIDBlockSize, Random: max(random, 1)}}
}

// IsProducerIDBlock reports whether c is a ProducerIDBlockCommand.
func (c *Command) IsProducerIDBlock() bool {
	return c.AllocateProducerIDs != nil && c.AllocateProducerIDs.Random != 0
}

// BarrierCommand returns a command that only consumes a producer ID. Once it is applied, the
// image includes all earlier commits.
func BarrierCommand() Command { return Command{AllocateProducerIDs: &AllocateProducerIDs{Count: 1}} }

// SkipIDsCommand returns the first command after a forced recovery of the metadata Raft group. It
// skips more IDs than the lost entries could have allocated, and must precede any new allocation.
func SkipIDsCommand() Command {
	return Command{
		AllocateProducerIDs: &AllocateProducerIDs{Count: 1 << 48, SkipRaftGroups: 1 << 20, SkipReplicas: 1 << 24},
	}
}

// AlterReplicas sets the target placement of a Raft group. Retained replicas keep their IDs, new
// targets receive new IDs, and unlisted replicas are marked as leaving. Listing the node of a
// leaving replica reinstates it. A change of the voter nodes starts or retargets Partition.Move.
type AlterReplicas struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	// ExpectedReplicas, if non-nil, must equal the current replica IDs or the command is rejected.
	ExpectedReplicas []storage.ReplicaID `json:"ExpectedReplicas,omitempty"`
	Targets          []Target            `json:"Targets"` // the preferred leader first
	// TargetVoters is the new replication factor requested by the operator. 0 leaves it unchanged.
	TargetVoters int `json:"TargetVoters,omitempty"`
	// Pin sets Partition.Pinned.
	Pin bool `json:"Pin,omitempty"`
	// UnlessPinned rejects the command if the partition is pinned. ExpectedReplicas does not detect a concurrent
	// command that pinned the existing assignment.
	UnlessPinned bool `json:"UnlessPinned,omitempty"`
}

// CancelMove returns a moving partition to the origin of its move and pins it. Repeating the command changes nothing.
// It is rejected if the move has finished, or if an original node needs a new replica and cannot accept one.
type CancelMove struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
}

// UnpinReplicas clears Partition.Pinned, which resumes automatic balancing.
type UnpinReplicas struct {
	Topic string `json:"Topic,omitempty"` // empty selects all topics
}

// Target is the desired node and role of a replica.
type Target struct {
	Node NodeID `json:"Node"`
	Role Role   `json:"Role,omitempty"`
}

// ReportMembership records the observed membership of Raft groups. It completes a reassignment by
// clearing Pending on joined replicas and deleting removed replicas.
type ReportMembership struct {
	RaftGroups []MembershipReport `json:"RaftGroups"`
}

// MembershipReport is a Raft group's non-joint membership as of the applied entry Index.
type MembershipReport struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	// Version is the Partition.Version known to the reporter. Reports for other versions are
	// ignored.
	Version  uint64              `json:"Version"`
	Index    uint64              `json:"Index"`
	Voters   []storage.ReplicaID `json:"Voters"`
	Learners []storage.ReplicaID `json:"Learners"`
}

// ReplaceReplica replaces a lost or corrupt replica with a new replica ID on the same node. It is
// rejected if no other voter can supply the log.
type ReplaceReplica struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Replica   storage.ReplicaID   `json:"Replica"`
}

// SetMaintenance enables or disables maintenance mode for a node.
type SetMaintenance struct {
	Node NodeID `json:"Node"`
	On   bool   `json:"On"`
}

// DrainNode starts or cancels decommissioning a node. It is rejected if too few nodes would remain
// for a topic's replicas.
type DrainNode struct {
	Node   NodeID `json:"Node"`
	Cancel bool   `json:"Cancel"`
}

// ReplaceNode declares a node's disk lost. It permanently retires the incarnation and allows the
// node ID to register with an empty disk. A nonzero Incarnation must match the registered value.
type ReplaceNode struct {
	Node        NodeID `json:"Node"`
	Incarnation uint64 `json:"Incarnation"`
}

// RemoveNode removes a drained node and retires its incarnation. It is rejected while the node has
// partition replicas.
type RemoveNode struct {
	Node NodeID `json:"Node"`
}

// Result is the outcome of applying a command, returned to its proposer.
type Result struct {
	// Err is set if the command was rejected, in which case only Image.Index changes.
	Err             *protocol.Error `json:"Err"`
	Index           uint64          `json:"Index"`           // Raft log index of the command
	FirstProducerID int64           `json:"FirstProducerID"` // set by AllocateProducerIDs
	TopicID         TopicID         `json:"TopicID"`         // set by CreateTopic
}

// PlacedReplica is a replica assigned to a node, together with its partition.
type PlacedReplica struct {
	Partition *Partition
	Replica   Replica
}
