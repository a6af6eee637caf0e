package metadata

import (
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage"
)

// Command is one change of the metadata: exactly one field is set. It travels and is stored as JSON
// behind one byte of kind (see Encode), so that a field a newer version adds does not stop an older
// one from reading the log.
type Command struct {
	FormCluster         *FormCluster         `json:"FormCluster,omitempty"`
	RegisterNode        *RegisterNode        `json:"RegisterNode,omitempty"`
	CreateTopic         *CreateTopic         `json:"CreateTopic,omitempty"`
	DeleteTopic         *DeleteTopic         `json:"DeleteTopic,omitempty"`
	CreatePartitions    *CreatePartitions    `json:"CreatePartitions,omitempty"`
	AlterConfigs        *AlterConfigs        `json:"AlterConfigs,omitempty"`
	AllocateProducerIDs *AllocateProducerIDs `json:"AllocateProducerIDs,omitempty"`
	AlterReplicas       *AlterReplicas       `json:"AlterReplicas,omitempty"`
	SettleMembers       *SettleMembers       `json:"SettleMembers,omitempty"`
	ReplaceReplica      *ReplaceReplica      `json:"ReplaceReplica,omitempty"`
	RestNode            *RestNode            `json:"RestNode,omitempty"`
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
	AlterClientMetrics  *AlterClientMetrics  `json:"AlterClientMetrics,omitempty"`

	// what it was decoded from, nil if it was made here; a command is not changed after it was decoded
	raw []byte
}

// FormCluster gives the cluster its id and enters the founders of __meta; only the first one has an
// effect.
type FormCluster struct {
	ClusterID string            `json:"ClusterID"`
	Founders  map[NodeID]uint64 `json:"Founders"` // incarnation by node
	// Levels are what the cluster's features begin at; a feature that is not named begins at its
	// smallest level.
	Levels map[string]int16 `json:"Levels,omitempty"`
}

// RegisterNode adds a node, or replaces what one says of itself. A new node is given a replica of
// __meta. A node id is its first incarnation's until the node is removed or its disk is declared
// lost: another one is refused with DUPLICATE_BROKER_REGISTRATION. An incarnation that is gone is
// always refused.
type RegisterNode struct {
	Node Node `json:"Node"`
}

// CreateTopic creates a topic with partitions placed by the caller; shard and replica ids are
// allocated on apply.
type CreateTopic struct {
	Name      string     `json:"Name"`
	ID        TopicID    `json:"ID"`
	Internal  bool       `json:"Internal"`
	Placement [][]NodeID `json:"Placement"` // partition by partition, preferred leader first
	// voters that each partition should have, if there are too few nodes for them yet; 0 is what is
	// placed
	Wanted  int               `json:"Wanted,omitempty"`
	Configs map[string]string `json:"Configs"`
}

// DeleteTopic deletes a topic by id.
type DeleteTopic struct {
	ID TopicID `json:"ID"`
}

// CreatePartitions adds partitions; refused if the topic does not have exactly From partitions at
// the time.
type CreatePartitions struct {
	ID        TopicID    `json:"ID"`
	From      int        `json:"From"`
	Placement [][]NodeID `json:"Placement"`
	Wanted    int        `json:"Wanted,omitempty"` // as in CreateTopic
}

// AlterConfigs changes the configs of one topic or one node. The values are already checked; a nil
// value removes the setting.
type AlterConfigs struct {
	Topic *TopicID           `json:"Topic,omitempty"` // or
	Node  *NodeID            `json:"Node,omitempty"`  // DefaultNode for all
	Set   map[string]*string `json:"Set"`
	// Replace drops every setting that Set does not name (AlterConfigs); otherwise the others stay
	// (IncrementalAlterConfigs).
	Replace bool  `json:"Replace"`
	Basis   Basis `json:"Basis,omitempty"`
}

// AllocateProducerIDs hands out Count producer ids that were never handed out before. It can also
// leave out ids of shards and replicas, as a recovery does: what the lost nodes were given is not
// known any more, and must not be given out again (see Skip).
type AllocateProducerIDs struct {
	Count          int64               `json:"Count"`
	SkipRaftGroups storage.RaftGroupID `json:"SkipShards,omitempty"` // from level 2 of ClusterVersion on
	SkipReplicas   storage.ReplicaID   `json:"SkipReplicas,omitempty"`
}

// Refresh changes next to nothing, at every level of ClusterVersion. Who has it committed and
// applied has an image with all that was committed before.
func Refresh() Command { return Command{AllocateProducerIDs: &AllocateProducerIDs{Count: 1}} }

// Skip is what a recovery without a majority of __meta begins with: more ids than can have been
// given out by entries that only the lost nodes had. It stands in the log before anything else can
// be allocated.
func Skip() Command {
	return Command{AllocateProducerIDs: &AllocateProducerIDs{Count: 1 << 32, SkipRaftGroups: 1 << 20, SkipReplicas: 1 << 24}}
}

// AlterReplicas says where the replicas of a shard shall be. Replicas that stay keep their ids,
// every other target is given one; what is not named any more leaves. Naming nodes whose replicas
// are leaving takes those back, which is how a move is cancelled.
type AlterReplicas struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	// Seen are the ids of the replicas as the caller saw them: if they are others by now, the command
	// is refused. nil does not look.
	Seen    []storage.ReplicaID `json:"Seen,omitempty"`
	Targets []Target            `json:"Targets"` // the preferred leader first
	// Wanted is how many voters the partition shall have from now on, by the operator's word; 0 leaves
	// that as it is.
	Wanted int `json:"Wanted,omitempty"`
}

// Target is a place for a replica.
type Target struct {
	Node NodeID `json:"Node"`
	Role Role   `json:"Role,omitempty"`
}

// SettleMembers tells what members shards were seen to have. It is what ends a move: replicas that
// have come are pending no longer, those that have gone are forgotten.
type SettleMembers struct {
	RaftGroups []Settled `json:"Shards"`
}

// Settled are the members of a shard, outside of a joint configuration, as of an applied entry of
// its log.
type Settled struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	// of the partition as the observer knew it: what was seen of another version says nothing about
	// this one
	Version  uint64              `json:"Version"`
	Index    uint64              `json:"Index"`
	Voters   []storage.ReplicaID `json:"Voters"`
	Learners []storage.ReplicaID `json:"Learners"`
}

// ReplaceReplica tells that a replica's data is lost or cannot be proved whole: another one, under
// a new id, takes its place on the same node. Refused if no other voter is left that could give the
// new one the log.
type ReplaceReplica struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	Replica   storage.ReplicaID   `json:"Replica"`
}

// RestNode puts a node into maintenance or takes it out.
type RestNode struct {
	Node NodeID `json:"Node"`
	On   bool   `json:"On"`
}

// DrainNode has a node emptied, to be removed once it is; Cancel keeps it. Refused if the other
// nodes are too few for some topic's replicas.
type DrainNode struct {
	Node   NodeID `json:"Node"`
	Cancel bool   `json:"Cancel"`
}

// ReplaceNode declares the disk of a node lost: its incarnation is gone for good, and a node with
// the same id and an empty disk may register. Refused for another Incarnation than the one that is
// registered; 0 is any.
type ReplaceNode struct {
	Node        NodeID `json:"Node"`
	Incarnation uint64 `json:"Incarnation"`
}

// RemoveNode takes a drained node out of the cluster; its incarnation never comes back. Refused
// while replicas of partitions are on it.
type RemoveNode struct {
	Node NodeID `json:"Node"`
}

// Result is what applying a command answers to its proposer.
type Result struct {
	// why the command was refused; the image is then unchanged but for Index
	Err             *protocol.Error `json:"Err"`
	Index           uint64          `json:"Index"`           // of the command's entry
	FirstProducerID int64           `json:"FirstProducerID"` // of AllocateProducerIDs
	TopicID         TopicID         `json:"TopicID"`         // of CreateTopic
}

// Placed is a replica that an image places on a node.
type Placed struct {
	Partition *Partition
	Replica   Replica
}
