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
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// newTopic describes a topic to create. A partition or replica count of -1 selects the broker
// default.
type newTopic struct {
	name       string
	partitions int
	replicas   int
	placement  [][]metadata.NodeID // manual assignment; nil lets the supervisor choose
	configs    map[string]string
	internal   bool
	mirror     *metadata.TopicMirror
	// restoredFrom is set for the destination of a restore.
	restoredFrom string
	// targetReplicas is the default replication factor, or the requested factor if it was clamped,
	// and otherwise 0. It exceeds replicas while the cluster has too few nodes.
	targetReplicas int
	clamped        bool // the requested replication factor was reduced to the node count
	budget         *creationBudget
}

// newTopicLeaderTimeout limits the wait for a new topic's leader elections. Waiting lets the client
// use the topic immediately.
const newTopicLeaderTimeout = 5 * time.Second

// plan applies defaults and validates the topic. It does not change the cluster metadata.
func (n *newTopic) plan(c Cluster) error {
	if n.budget == nil {
		n.budget = new(creationBudget)
	}
	// Clients that create a topic if it is absent rely on TOPIC_ALREADY_EXISTS preceding the other errors.
	if err := c.Image().CheckNewTopicName(n.name, n.internal); err != nil {
		return err
	}
	if n.name == quorumTopic {
		return protocol.Errorf(kerr.InvalidRequest, "Creation of internal topic %s is prohibited.", n.name)
	}
	n.configs = maps.Clone(n.configs) // The caller may share the map.
	for name, text := range n.configs {
		v, err := configdef.ParseTopic(name, text)
		if err != nil {
			return err
		}
		n.configs[name] = v.Text()
	}
	if n.internal && n.configs["cleanup.policy"] != "compact" {
		return protocol.Errorf(kerr.InvalidConfig,
			"internal topic %s requires cleanup.policy=compact: retention would delete coordinator state", n.name)
	}
	if err := checkCompactionLagRange(c, n.name, n.configs); err != nil {
		return err
	}
	if err := checkTieringConfig(c, nil, n.configs); err != nil {
		return err
	}
	if err := n.resolveCounts(c); err != nil {
		return err
	}
	if err := c.Image().ValidatePlacement(n.placement, n.replicas); err != nil {
		return err
	}
	if n.internal && n.partitions <= int(intSetting(c, coordinatorsByTopic[n.name].partitionsSetting)) {
		return nil // Internal topics of up to the configured size are exempt from the replica limit.
	}
	if err := n.budget.reserveReplicas(c, n.partitions*n.replicas); err != nil {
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
		n.useDefaultReplicationFactor(c, "default.replication.factor")
	}
	if eligible := c.Image().NumEligibleNodes(); n.replicas > eligible && eligible > 0 &&
		c.Setting("replication.factor.clamp.enable").Bool() {
		n.targetReplicas, n.replicas, n.clamped = n.replicas, eligible, true
	}
	if n.partitions < 1 {
		return protocol.Errorf(kerr.InvalidPartitions,
			"Number of partitions must be larger than 0, or -1 to use the default value.")
	}
	if n.partitions > maxPartitionsPerRequest {
		return errTooManyPartitions
	}
	return supervisor.CheckReplicationFactor(n.replicas, c.Image().NumEligibleNodes())
}

// useDefaultReplicationFactor reads the target replication factor from the named setting. The
// initial factor is capped at the node count, and grows as nodes join.
func (n *newTopic) useDefaultReplicationFactor(c Cluster, name string) {
	n.targetReplicas = int(intSetting(c, name))
	n.replicas = min(n.targetReplicas, max(1, c.Image().NumEligibleNodes()))
}

// newID generates a random topic or delegation token ID.
func newID() [16]byte { return metadata.WithoutLeadingDash(uuid.New()) }

// command returns the metadata command for the planned topic, with a new topic ID.
func (n *newTopic) command() *metadata.CreateTopic {
	return &metadata.CreateTopic{
		Name:         n.name,
		ID:           newID(),
		Internal:     n.internal,
		Mirror:       n.mirror,
		Placement:    n.placement,
		RestoredFrom: n.restoredFrom,
		Configs:      n.configs,
		TargetVoters: n.targetReplicas,
		Pin:          n.placement != nil,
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

// create commits the planned topic, then waits up to newTopicLeaderTimeout for its leaders.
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

// awaitLeaders blocks until this node knows a leader for every partition, the topic is deleted or
// newTopicLeaderTimeout expires.
func awaitLeaders(ctx context.Context, c Cluster, topic string) {
	ctx, cancel := c.Runtime().Timeout(ctx, newTopicLeaderTimeout)
	defer cancel()
	_ = c.AwaitLeaderships(ctx, func() bool {
		t, err := topicByName(c.Image(), topic)
		if err != nil {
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

// ensureInternalTopic creates a compacted internal topic if it does not exist, after waiting for
// cluster bootstrap. partitions and replicas are setting names.
func ensureInternalTopic(ctx context.Context, c Cluster, name string, partitions, replicas string) error {
	ctx = metadata.WithCaller(ctx, fairshare.Tenant{}) // The topic serves all tenants.
	if err := c.AwaitBootstrap(ctx); err != nil {
		return err
	}
	n := newTopic{
		name:       name,
		partitions: int(intSetting(c, partitions)),
		configs:    map[string]string{"cleanup.policy": "compact"},
		internal:   true,
	}
	n.useDefaultReplicationFactor(c, replicas)
	err := n.plan(c)
	if err == nil {
		_, err = n.createWithRetry(ctx, c)
	}
	if protocol.Code(err) == kerr.TopicAlreadyExists.Code {
		return nil
	}
	return err
}

// CreateTopic creates a topic with the default partition count and replication factor, and waits
// for its leaders. It returns nil if the topic already exists.
func CreateTopic(ctx context.Context, c Cluster, name string, settings map[string]string) error {
	if err := c.AwaitBootstrap(ctx); err != nil {
		return err
	}
	n := newTopic{name: name, partitions: -1, replicas: -1, configs: maps.Clone(settings)}
	err := n.plan(c)
	if err == nil {
		_, err = n.createWithRetry(ctx, c)
	}
	if protocol.Code(err) == kerr.TopicAlreadyExists.Code {
		return nil
	}
	return err
}
