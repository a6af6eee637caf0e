package topicadmin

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

func (t RestoredTopic) plan(c Cluster) (*NewTopic, error) {
	n := &NewTopic{
		Name: t.Name, Partitions: t.Partitions, Configs: t.Configs, RestoredFrom: t.Origin,
		Replicas: min(t.ReplicationFactor, max(1, c.Image().NumEligibleNodes())), TargetReplicas: t.ReplicationFactor,
	}
	if IsInternal(t.Name) {
		return nil, protocol.Errorf(kerr.InvalidTopicException, "%s is the name of an internal topic", t.Name)
	}
	return n, n.Plan(c)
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
	return n.Commit(ctx, c)
}
