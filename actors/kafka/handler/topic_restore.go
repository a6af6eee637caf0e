package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// RestoredTopic describes a topic into which a backup is restored.
type RestoredTopic struct {
	Name              string
	Partitions        int
	ReplicationFactor int // if it exceeds the node count, replicas are added as nodes join
	Configs           map[string]string
	Origin            string // see metadata.Topic.RestoredFrom
}

func (t RestoredTopic) plan(c Cluster) (*newTopic, error) {
	n := &newTopic{
		name: t.Name, partitions: t.Partitions, configs: t.Configs, restoredFrom: t.Origin,
		replicas: min(t.ReplicationFactor, max(1, c.Image().NumEligibleNodes())), targetReplicas: t.ReplicationFactor,
	}
	if coordinatorsByTopic[t.Name] != nil {
		return nil, protocol.Errorf(kerr.InvalidTopicException, "%s is the name of an internal topic", t.Name)
	}
	return n, n.plan(c)
}

// Validate applies the checks of a CreateTopics request.
func (t RestoredTopic) Validate(c Cluster) error {
	_, err := t.plan(c)
	return err
}

// Create creates the topic. It fails if the name is in use.
func (t RestoredTopic) Create(ctx context.Context, c Cluster) (metadata.TopicID, error) {
	if err := c.AwaitBootstrap(ctx); err != nil {
		return metadata.TopicID{}, err
	}
	n, err := t.plan(c)
	if err != nil {
		return metadata.TopicID{}, err
	}
	return n.createWithRetry(ctx, c)
}

// EnsureCoordinatorTopic creates the named internal topic if it does not exist.
func EnsureCoordinatorTopic(ctx context.Context, c Cluster, name string) error {
	kind := coordinatorsByTopic[name]
	return ensureInternalTopic(ctx, c, name, kind.partitionsSetting, kind.replicasSetting)
}
