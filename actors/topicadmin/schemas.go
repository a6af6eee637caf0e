package topicadmin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// EnsureSchemas creates the schema registry's topic if it does not exist. It has the replication
// factor of the consumer offsets. Unlike an internal topic, it is mirrored and restored record by
// record. ctx limits only the caller's wait; see SystemCreations.
func EnsureSchemas(ctx context.Context, c Cluster) error {
	return c.SystemCreations().run(ctx, c.Runtime(), metadata.Schemas, func(ctx context.Context) error {
		l, _ := systemLayout(c, metadata.Schemas)
		return ignoreExists(Create(ctx, c, NewTopic{
			Name: metadata.Schemas, Partitions: l.partitions, Configs: l.configs,
			Replicas: -1, TargetReplicas: l.replicas,
		}))
	})
}

var errSchemasPolicy = protocol.Errorf(kerr.InvalidConfig,
	"topic %s stores the built-in schema registry: set cleanup.policy=compact", metadata.Schemas)

// checkSchemas rejects a topic that the registry owns but could not use. A mirror or restore must
// reproduce its source, so the registry reports the problems of such a topic instead.
func (n *NewTopic) checkSchemas(c Cluster) error {
	switch {
	case !c.Image().RegistryOwns(n.Name) || n.Mirror != nil || n.RestoredFrom != "":
		return nil
	case n.Partitions != 1:
		return protocol.Errorf(kerr.InvalidPartitions,
			"topic %s stores the built-in schema registry: use one partition, or let the registry create it", n.Name)
	case n.Configs["cleanup.policy"] != "compact":
		return errSchemasPolicy
	}
	return nil
}

// checkSchemasConfigs rejects a change of the registry's cleanup.policy to any value but compact.
func checkSchemasConfigs(c Cluster, t *metadata.Topic, configs map[string]string) *protocol.Error {
	policy := configs["cleanup.policy"]
	stopsCompacting := policy != "compact" && policy != t.Configs["cleanup.policy"]
	if stopsCompacting && c.Image().RegistryOwns(t.Name) && !t.Mirror.Active() {
		return errSchemasPolicy
	}
	return nil
}
