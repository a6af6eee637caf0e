package topicadmin

import (
	"cmp"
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

// NewTopic describes a topic to create. A partition or replica count of -1 selects the broker
// default.
type NewTopic struct {
	Name       string
	Partitions int
	Replicas   int
	Placement  [][]metadata.NodeID // manual assignment; nil lets the supervisor choose
	Configs    map[string]string
	Mirror     *metadata.TopicMirror
	// RestoredFrom is set for the destination of a restore.
	RestoredFrom string
	// AllowConflicts accepts settings that are valid individually but contradict each other. A change
	// of the broker defaults can leave a topic in this state, and its backup must remain restorable.
	AllowConflicts bool
	// AllowCustomLayout lets a system topic differ from the broker settings. Set it only for a caller
	// that may change broker settings. The topic policy still applies.
	AllowCustomLayout bool
	// CompleteProtection lets Plan add the values that a deletion protection in Configs requires,
	// instead of rejecting the topic. Plan stores them in AddedConfigs too.
	CompleteProtection bool
	AddedConfigs       map[string]string
	// TargetReplicas is the replication factor that the topic reaches as nodes join, or 0. If Replicas
	// is -1, it overrides the broker default.
	TargetReplicas int
	Clamped        bool    // set by Plan if it reduced the replication factor to the node count
	Raised         bool    // set by Plan if it raised the target replication factor from 2 to 3
	Budget         *Budget // shared by the topics of one request; may be nil

	internal bool
}

// newTopicLeaderTimeout limits the wait for a new topic's leader elections. Waiting lets the client
// use the topic immediately.
const newTopicLeaderTimeout = 5 * time.Second

// Plan applies defaults and validates the topic. It does not change the cluster metadata.
func (n *NewTopic) Plan(c Cluster) error {
	// Clients that create a topic if it is absent rely on TOPIC_ALREADY_EXISTS preceding the other errors.
	if err := c.Image().CheckNewTopicName(n.Name, n.internal); err != nil {
		return err
	}
	if n.Name == QuorumTopic {
		return protocol.Errorf(kerr.InvalidRequest, "Creation of internal topic %s is prohibited.", n.Name)
	}
	if IsInternal(n.Name) && !n.internal {
		return protocol.Errorf(kerr.InvalidTopicException, "%s is the name of an internal topic", n.Name)
	}

	n.Configs = maps.Clone(n.Configs) // The caller may share the map.
	for name, text := range n.Configs {
		v, err := ParseSetting(c.Image(), name, text)
		if err != nil {
			return err
		}
		n.Configs[name] = v.Text()
	}

	if err := cmp.Or(n.checkConfigs(c), n.planProtection(c)); err != nil {
		return err
	}
	reproducesSource := n.Mirror != nil || n.RestoredFrom != ""
	if err := checkSchemaValidation(c, nil, n.Configs); err != nil && !reproducesSource {
		return err
	}

	layoutErr := n.checkSystemLayout(c) // applies to the request, which planCounts overwrites
	if err := n.planCounts(c); err != nil {
		return err
	}
	if err := cmp.Or(n.checkSchemas(c), layoutErr); err != nil {
		return err
	}
	if err := c.Image().ValidatePlacement(n.Placement, n.Replicas); err != nil {
		return err
	}
	if err := c.Image().CheckSettingsMatch(n.Placement...); err != nil {
		return err
	}
	if err := n.checkPolicy(c); err != nil {
		return err
	}

	if l, _ := systemLayout(c, n.Name); n.internal && n.Partitions <= l.partitions {
		return nil // Internal topics of up to the configured size are exempt from the replica limit.
	}
	return n.Budget.reserveReplicas(c, n.Partitions*n.Replicas)
}

func (n *NewTopic) checkConfigs(c Cluster) *protocol.Error {
	switch {
	case !n.AllowConflicts:
		return checkConfigs(c, n.Name, nil, n.Configs)
	case c.TopicSetting(&metadata.Topic{Configs: n.Configs}, "remote.storage.enable").Bool():
		return checkTieringAvailable(c)
	}
	return nil
}

func (n *NewTopic) planProtection(c Cluster) (err *protocol.Error) {
	if !n.CompleteProtection {
		return checkProtectionComplete(c, nil, n.Configs)
	}

	n.AddedConfigs, err = CompleteProtection(c, nil, configdef.SetAll(n.Configs))
	maps.Copy(n.Configs, n.AddedConfigs)
	return err
}

// planCounts replaces the requested counts of n with those that the cluster can provide now.
func (n *NewTopic) planCounts(c Cluster) error {
	if n.Placement != nil {
		n.Partitions = len(n.Placement)
		n.Replicas = len(n.Placement[0])
		return nil
	}

	request := counts{
		partitions:     n.Partitions,
		replicas:       n.Replicas,
		targetReplicas: n.TargetReplicas,
		system:         n.internal || n.Name == metadata.Schemas,
		clamped:        n.Clamped,
		raised:         n.Raised,
	}
	image := c.Image()
	nodes := nodeCounts{eligible: image.NumEligibleNodes(), placeable: image.NumPlacementNodes()}
	resolved, err := resolveCounts(request, nodes, countSettingsOf(c))

	n.Partitions = resolved.partitions
	n.Replicas = resolved.replicas
	n.TargetReplicas = resolved.targetReplicas
	n.Clamped = resolved.clamped
	n.Raised = resolved.raised
	return err
}

// command returns the metadata command for the planned topic, with a new topic ID.
func (n *NewTopic) command() *metadata.CreateTopic {
	return &metadata.CreateTopic{
		Name:         n.Name,
		ID:           metadata.WithoutLeadingDash(uuid.New()),
		Internal:     n.internal,
		Mirror:       n.Mirror,
		Placement:    n.Placement,
		RestoredFrom: n.RestoredFrom,
		Configs:      n.Configs,
		TargetVoters: n.TargetReplicas,
		Pin:          n.Placement != nil,
	}
}

// Commit creates the planned topic and waits up to newTopicLeaderTimeout for its leaders. It tries
// once more if an automatically selected node no longer accepts replicas.
func (n *NewTopic) Commit(ctx context.Context, c Cluster) (metadata.TopicID, error) {
	id, err := n.submit(ctx, c)
	if n.Placement == nil && protocol.Code(err) == kerr.InvalidReplicaAssignment.Code {
		err = n.planCounts(c)
		if err == nil {
			id, err = n.submit(ctx, c)
		}
	}

	if err == nil && n.Mirror == nil { // A mirror can create thousands of topics, and no client waits for them.
		awaitLeaders(ctx, c, n.Name)
	}
	return id, err
}

// submit sends the topic with its manual assignment, or through the supervisor if it has none.
func (n *NewTopic) submit(ctx context.Context, c Cluster) (metadata.TopicID, error) {
	var result metadata.Result
	var err error
	if n.Placement != nil {
		result, err = c.Submit(ctx, metadata.Command{CreateTopic: n.command()})
	} else {
		r := supervisor.Request{
			CreateTopic: n.command(), Partitions: n.Partitions, ReplicationFactor: n.Replicas, Raised: n.Raised,
		}
		result, err = c.Place(ctx, r)
	}
	return result.TopicID, metadata.CommandError(result, err)
}

// awaitLeaders blocks until this node knows a leader for every partition, the topic is deleted or
// newTopicLeaderTimeout expires.
func awaitLeaders(ctx context.Context, c Cluster, topic string) {
	ctx, cancel := c.Runtime().Timeout(ctx, newTopicLeaderTimeout)
	defer cancel()

	next := 0 // every election triggers a check, so rechecking earlier partitions would take quadratic time
	_ = c.AwaitLeaderships(ctx, func() bool {
		t := c.Image().Topics[topic]
		if t == nil {
			return true
		}
		for ; next < len(t.Partitions); next++ {
			if !c.Leadership(t.Partitions[next].RaftGroup).Known {
				return false
			}
		}
		return true
	})
}

// Create waits for cluster bootstrap, then plans and commits a topic. It fails if the name is in use.
func Create(ctx context.Context, c Cluster, n NewTopic) (metadata.TopicID, error) {
	if err := c.AwaitBootstrap(ctx); err != nil {
		return metadata.TopicID{}, err
	}
	if err := n.Plan(c); err != nil {
		return metadata.TopicID{}, err
	}
	return n.Commit(ctx, c)
}

// Ensure creates a topic with the default partition count and replication factor if it does not
// exist.
func Ensure(ctx context.Context, c Cluster, name string, configs map[string]string) error {
	return ignoreExists(Create(ctx, c, NewTopic{Name: name, Partitions: -1, Replicas: -1, Configs: configs}))
}

func ignoreExists(_ metadata.TopicID, err error) error {
	if protocol.Code(err) == kerr.TopicAlreadyExists.Code {
		return nil
	}
	return err
}
