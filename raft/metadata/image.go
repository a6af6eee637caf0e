package metadata

import "github.com/troupe-mq/troupe/storage"

// NodeID is a broker's id: its disk is marked with it, so the type is storage's.
type NodeID = storage.NodeID

// TopicID is a topic's UUID. The zero value is no topic.
type TopicID [16]byte

// MetaShard is the shard of the metadata itself; its founding replica on node n has the id
// MetaReplica(n).
const MetaRaftGroup storage.RaftGroupID = 1

// MetaReplica returns the id of node n's founding replica of MetaShard.
func MetaReplica(n NodeID) storage.ReplicaID { return storage.ReplicaID(n) + 1 }

// FirstShard and FirstReplica are where allocation starts: ids below are the founders' of
// MetaShard.
const (
	FirstRaftGroup storage.RaftGroupID = 1 << 8
	FirstReplica   storage.ReplicaID   = 1 << 32
)

// Names of the topics that Troupe keeps for itself, as Kafka names them.
const (
	ConsumerOffsets  = "__consumer_offsets"
	TransactionState = "__transaction_state"
	ShareGroupState  = "__share_group_state"
)

// Image is the cluster's metadata as of one applied entry. It is immutable: applying a command
// makes another one that shares what did not change. Readers get it by pointer and need no lock.
type Image struct {
	Index     uint64 `json:"Index"`     // the last entry of __meta contained
	ClusterID string `json:"ClusterID"` // Kafka's cluster id: 22 characters of base64; empty before the first command

	Nodes      map[NodeID]*Node                     `json:"Nodes"`
	Topics     map[string]*Topic                    `json:"Topics"`
	ByID       map[TopicID]*Topic                   `json:"ByID"`
	RaftGroups map[storage.RaftGroupID]RaftGroupRef `json:"Shards"` // where each shard belongs

	// Meta is MetaShard itself, with a replica on every node; nil before the cluster has formed.
	Meta *Partition `json:"Meta"`
	// Gone are the incarnations of nodes that were removed or lost their disk, by node: none of them
	// comes back.
	Gone map[NodeID][]uint64 `json:"Gone"`

	// NodeConfigs holds dynamic broker configs by node; the entry for DefaultNode is the cluster-wide
	// default.
	NodeConfigs map[NodeID]map[string]string `json:"NodeConfigs"`

	// Levels are the features' levels that were set (see Feature), as of entry LevelsAt of __meta.
	Levels   map[string]int16 `json:"Levels"`
	LevelsAt uint64           `json:"LevelsAt"`

	// Recoveries are the times when the operator gave up majorities, the first one first.
	Recoveries []Recovery `json:"Recoveries"`

	ACLs   *ACLs   `json:"ACLs"`   // nil if there are none
	Quotas *Quotas `json:"Quotas"` // of clients; nil if there are none

	Credentials map[CredentialOf]Credential `json:"Credentials"` // by which users log in; nil if there are none
	// UserSecret came with the first users and stays when all are gone: that there were some, and what
	// decoys are made of. Never shown; nil if there never were any.
	UserSecret []byte `json:"UserSecret"`
	// Tokens are delegation tokens, by which others log in as users; nil if there are none.
	Tokens map[string]Token `json:"Tokens"`
	// GroupConfigs holds the settings of groups that have some of their own; nil if none has.
	GroupConfigs map[string]map[string]string `json:"GroupConfigs"`
	// ClientMetrics are the subscriptions of clients' metrics by name, as settings; nil if there are
	// none.
	ClientMetrics map[string]map[string]string `json:"ClientMetrics"`

	NextRaftGroup  storage.RaftGroupID `json:"NextShard"`
	NextReplica    storage.ReplicaID   `json:"NextReplica"`
	NextProducerID int64               `json:"NextProducerID"`

	Unknown Unknown `json:"-"`

	// What follows on one node: its settings, those of topics without any of their own, and what
	// decides which count. Not part of what nodes agree on.
	local    Local
	broker   *BrokerSettings
	defaults *TopicSettings

	nodeValues  parsedConfigs[NodeID] // parsed NodeConfigs
	groupValues parsedConfigs[string] // parsed GroupConfigs
}

// DefaultNode stands for all nodes in NodeConfigs.
const DefaultNode NodeID = -1

// Node is a registered member of the cluster.
type Node struct {
	ID          NodeID     `json:"ID"`
	Incarnation uint64     `json:"Incarnation"` // of its disk (storage.Node); replicas placed on another incarnation are lost
	Rack        string     `json:"Rack"`
	Listeners   []Listener `json:"Listeners"` // advertised, the first is the default
	Control     string     `json:"Control"`   // host:port of the control remote
	Bulk        string     `json:"Bulk"`      // host:port of the bulk remote
	Version     string     `json:"Version"`   // build version

	// that its build supports; nil is those of the first builds
	Features map[string]Levels `json:"Features,omitempty"`

	// the operator's; what the node says of itself does not change it
	State NodeState `json:"State,omitempty"`

	//lint:ignore U1000 a test of mixed clusters builds one that has fields (next_on.go)
	nextFields
	Unknown Unknown `json:"-"`
}

// Listener is an advertised Kafka endpoint.
type Listener struct {
	Name string `json:"Name"` // e.g. PLAINTEXT; a client is told the endpoint of the listener it came in by
	Host string `json:"Host"`
	Port int32  `json:"Port"`

	Unknown Unknown `json:"-"`
}

// Topic is a topic; its partitions are numbered by position.
type Topic struct {
	Name       string            `json:"Name"`
	ID         TopicID           `json:"ID"`
	Internal   bool              `json:"Internal"`
	Partitions []*Partition      `json:"Partitions"`
	Configs    map[string]string `json:"Configs"` // only what was set; defaults are in settings.OfTopics

	Unknown Unknown `json:"-"`

	settings *TopicSettings // what follows from Configs on one node; see Settings
}

// Partition is one partition: a shard and its members.
type Partition struct {
	Topic     string              `json:"Topic"`
	TopicID   TopicID             `json:"TopicID"`
	Index     int32               `json:"Index"`
	RaftGroup storage.RaftGroupID `json:"Shard"`
	// Founders are the replicas the shard began with, all voters: what each of them founds its log
	// with, however late.
	Founders []storage.ReplicaID `json:"Founders"`
	// Replicas as they shall be, in the order of preference: the first is the preferred leader. At
	// most one a node.
	Replicas []Replica `json:"Replicas"`
	// Leaving are members that go. They stay, and vote, until the shard is seen to be without them.
	Leaving []Replica `json:"Leaving,omitempty"`
	// Wanted is how many voters the partition should have, more than Replicas if there were too few
	// nodes when it was made; 0 is what it has.
	Wanted int `json:"Wanted,omitempty"`
	// Version is the entry of __meta that changed Replicas or Leaving last, other than by what was
	// seen of the shard.
	Version uint64 `json:"Version"`
	// Settled is the index of the shard's log as of which its members were seen last; what was seen
	// earlier does not count any more.
	Settled uint64 `json:"Settled,omitempty"`

	Unknown Unknown `json:"-"`
}

// ShardRef says which partition a shard is.
type RaftGroupRef struct {
	Topic     string `json:"Topic"`
	Partition int32  `json:"Partition"`
}

// Partition returns a partition by topic name and number, nil if there is none.
func (i *Image) Partition(topic string, partition int32) *Partition {
	t := i.Topics[topic]
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[partition]
}

// Shard returns the partition that is the given shard, nil if there is none.
func (i *Image) RaftGroup(s storage.RaftGroupID) *Partition {
	if s == MetaRaftGroup {
		return i.Meta
	}
	ref, ok := i.RaftGroups[s]
	if !ok {
		return nil
	}
	return i.Partition(ref.Topic, ref.Partition)
}
