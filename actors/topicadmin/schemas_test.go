package topicadmin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestOnlyCopiedTopicsValidateSchemasWithoutRegistry(t *testing.T) {
	c, configs := newFakeCluster(t, 3), map[string]string{"troupe.key.schema.validation": "id"}
	for n, want := range map[*NewTopic]*kerr.Error{
		{Name: "ordinary"}: kerr.InvalidConfig,
		{Name: "mirrored", Mirror: &metadata.TopicMirror{Name: "m"}}: nil,
		{Name: "restored", RestoredFrom: "point"}:                    nil,
	} {
		n.Placement, n.Configs = assignment{{1}}, configs
		assertKafkaError(t, n.Name, n.Plan(c), want, "requires the built-in schema registry")
	}
}

func TestSchemasTopicMustSuitRegistry(t *testing.T) {
	c := newFakeCluster(t, 3)
	plan := func(partitions int, configs string) error {
		n := NewTopic{Name: metadata.Schemas, Partitions: partitions, Replicas: 1, Configs: parsePairs("", configs)}
		return n.Plan(c)
	}
	assertKafkaError(t, "external registry", plan(2, ""), nil, "")
	c.mustSubmit(t, metadata.Command{RegisterNode: &metadata.RegisterNode{
		Node: metadata.Node{ID: 4, Incarnation: 4, Features: metadata.Features, RegistryURL: "http://n4"},
	}})
	assertKafkaError(t, "two partitions", plan(2, "cleanup.policy=compact"), kerr.InvalidPartitions, "one partition")
	assertKafkaError(t, "not compacted", plan(1, ""), kerr.InvalidConfig, "cleanup.policy=compact")
	if err := EnsureSchemas(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	err := SetConfigs(t.Context(), c, c.Image().Topics[metadata.Schemas], parsePairs("", "cleanup.policy=delete"))
	assertKafkaError(t, "enabling retention", err, kerr.InvalidConfig, "cleanup.policy=compact")
}
