package handler

import (
	"context"
	"maps"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// newTopic is a topic to be created: -1 partitions or replicas take the node's settings.
type newTopic struct {
	name       string
	partitions int
	replicas   int
	placement  [][]metadata.NodeID // given by the client; nil to have it chosen
	configs    map[string]string
	internal   bool
	// replicas by the settings, if the client did not say, or those that it did say if they are
	// clamped: more than replicas while there are too few nodes
	wanted  int
	clamped bool // the client asked for more replicas than there are nodes, and gets what there is
	beside  *siblings
}

// leadersWithin is how long the creation of a topic waits for its leaders, so that its client can
// go on at once.
const leadersWithin = 5 * time.Second

// plan fills in what the client left open and tells why the topic cannot be; nothing is changed.
func (n *newTopic) plan(c Cluster) error {
	if n.beside == nil {
		n.beside = new(siblings)
	}
	if err := metadata.ValidateTopicName(n.name); err != nil {
		return err
	}
	n.configs = maps.Clone(n.configs) // The caller may share the map.
	for name, text := range n.configs {
		v, err := configdef.ParseTopic(name, text)
		if err != nil {
			return err
		}
		n.configs[name] = v.Text()
	}
	if err := checkCompactionLagRange(c, n.name, n.configs); err != nil {
		return err
	}
	if err := n.resolveCounts(c); err != nil {
		return err
	}
	if err := c.Image().CheckNewTopicName(n.name, n.internal); err != nil {
		return err
	}
	if err := c.Image().ValidatePlacement(n.placement, n.replicas); err != nil {
		return err
	}
	if n.internal {
		return nil // the cluster's own topics have room
	}
	if err := n.beside.roomFor(c, n.partitions*n.replicas); err != nil {
		return err
	}
	return nil
}

// resolveCounts determines and validates the partition count and the replication factor.
func (n *newTopic) resolveCounts(c Cluster) error {
	if n.placement != nil {
		n.partitions, n.replicas = len(n.placement), len(n.placement[0])
		return nil
	}
	if n.partitions == -1 {
		n.partitions = int(intSetting(c, "num.partitions"))
	}
	if n.replicas == -1 {
		n.wants(c, "default.replication.factor")
	}
	if homes := c.Image().NumEligibleNodes(); n.replicas > homes && homes > 0 && c.Setting("replication.factor.clamp.enable").Bool() {
		n.wanted, n.replicas, n.clamped = n.replicas, homes, true
	}
	if n.partitions < 1 {
		return protocol.Errorf(kerr.InvalidPartitions, "Number of partitions must be larger than 0, or -1 to use the default value.")
	}
	if n.partitions > mostPartitionsAtOnce {
		return errTooManyAtOnce
	}
	return supervisor.CheckReplicationFactor(n.replicas, c.Image().NumEligibleNodes())
}

// wants takes the number of replicas from a setting: as many of them as there are nodes, and the
// others when more nodes come.
func (n *newTopic) wants(c Cluster, name string) {
	n.wanted = int(intSetting(c, name))
	n.replicas = min(n.wanted, max(1, c.Image().NumEligibleNodes()))
}

// newID draws the id of a topic or a token.
func newID() [16]byte { return metadata.WithoutLeadingDash(uuid.New()) }

// command creates the planned topic.
func (n *newTopic) command() *metadata.CreateTopic {
	return &metadata.CreateTopic{
		Name: n.name, ID: newID(), Internal: n.internal, Placement: n.placement, Configs: n.configs, TargetVoters: n.wanted,
	}
}

// commit submits the topic with the client's assignment, or through the supervisor if the client specified none.
func (n *newTopic) commit(ctx context.Context, c Cluster) (metadata.Result, error) {
	if n.placement != nil {
		return c.Submit(ctx, metadata.Command{CreateTopic: n.command()})
	}
	r := supervisor.Request{CreateTopic: n.command(), Partitions: n.partitions, ReplicationFactor: n.replicas}
	return c.Place(ctx, r)
}

// create has the planned topic created, and waits until its leaders are known here or for a while.
func (n *newTopic) create(ctx context.Context, c Cluster) (metadata.TopicID, error) {
	result, err := n.commit(ctx, c)
	if err != nil {
		return metadata.TopicID{}, err
	}
	if result.Err != nil {
		return metadata.TopicID{}, result.Err
	}
	awaitLeaders(ctx, c, n.name)
	return result.TopicID, nil
}

// awaitLeaders waits until every partition of a topic has a leader that this node knows.
func awaitLeaders(ctx context.Context, c Cluster, topic string) {
	ctx, cancel := c.Runtime().Timeout(ctx, leadersWithin)
	defer cancel()
	_ = c.AwaitLeaderships(ctx, func() bool {
		t, gone := topicByName(c.Image(), topic)
		if gone != nil {
			return true
		}
		for _, p := range t.Partitions {
			if !c.Leadership(p.RaftGroup).Known {
				return false
			}
		}
		return true
	})
}

// internalTopic creates one of the topics that Troupe keeps for itself, if it is not there; not
// before the founders are registered.
func internalTopic(ctx context.Context, c Cluster, name string, partitions, replicas string) error {
	if err := c.AwaitBootstrap(ctx); err != nil {
		return err
	}
	n := newTopic{
		name: name, partitions: int(intSetting(c, partitions)), configs: map[string]string{"cleanup.policy": "compact"}, internal: true,
	}
	n.wants(c, replicas)
	err := n.plan(c)
	if err == nil {
		_, err = n.createAgain(ctx, c)
	}
	if protocol.Code(err) == kerr.TopicAlreadyExists.Code {
		return nil
	}
	return err
}

// CreateTopic makes a topic with the cluster's number of partitions and replicas, and waits for its
// leaders. It may be there already.
func CreateTopic(ctx context.Context, c Cluster, name string, settings map[string]string) error {
	if err := c.AwaitBootstrap(ctx); err != nil {
		return err
	}
	n := newTopic{name: name, partitions: -1, replicas: -1, configs: maps.Clone(settings)}
	err := n.plan(c)
	if err == nil {
		_, err = n.createAgain(ctx, c)
	}
	if protocol.Code(err) == kerr.TopicAlreadyExists.Code {
		return nil
	}
	return err
}
