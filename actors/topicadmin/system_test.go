package topicadmin

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func (f *fakeCluster) enableRegistry(t *testing.T) {
	f.mustSubmit(t, metadata.Command{RegisterNode: &metadata.RegisterNode{
		Node: metadata.Node{ID: 9, Incarnation: 9, Features: metadata.Features, RegistryURL: "http://n9"},
	}})
}

func TestSystemTopicsRequireConfiguredLayout(t *testing.T) {
	c := newFakeCluster(t, 3)
	c.enableRegistry(t)
	for _, name := range append(slices.Sorted(maps.Keys(internalTopics)), metadata.Schemas) {
		plan := func(change func(*NewTopic), allow bool) error {
			l, _ := systemLayout(c, name)
			n := NewTopic{Name: name, Partitions: l.partitions, Replicas: 3, Configs: l.configs}
			n.AllowCustomLayout = allow
			change(&n)
			n.ApplyInternalDefaults(c)
			return n.Plan(c)
		}
		assertKafkaError(t, name, plan(func(*NewTopic) {}, false), nil, "")
		changes := map[string]func(*NewTopic){
			"replicas":   func(n *NewTopic) { n.Replicas = 1 },
			"assignment": func(n *NewTopic) { n.Placement = slices.Repeat(assignment{{1, 2, 3}}, n.Partitions) },
			"settings":   func(n *NewTopic) { n.Configs["max.message.bytes"] = "1" },
		}
		if IsInternal(name) {
			changes["more partitions"] = func(n *NewTopic) { n.Partitions++ }
			changes["fewer partitions"] = func(n *NewTopic) { n.Partitions-- }
		}
		for property, change := range changes {
			assertKafkaError(t, name+" "+property, plan(change, false), kerr.PolicyViolation, "AlterConfigs")
			assertKafkaError(t, name+" "+property+", allowed", plan(change, true), nil, "")
		}
	}
	for _, n := range []NewTopic{{Mirror: &metadata.TopicMirror{Name: "m"}}, {RestoredFrom: "point"}} {
		n.Name, n.Placement = metadata.Schemas, assignment{{1}}
		assertKafkaError(t, "copy", n.Plan(c), nil, "")
	}
}

func TestSystemTopicsAcceptAnyConfiguredReplicationFactor(t *testing.T) {
	for _, factor := range []string{"1", "2", "3", "5"} {
		c := newFakeCluster(t, 3)
		c.enableRegistry(t)
		settings := parsePairs("topic.policy.", unsatisfiedPolicy)
		settings["offsets.topic.replication.factor"] = factor
		c.configure(t, settings)
		err := errors.Join(EnsureInternal(t.Context(), c, metadata.ConsumerOffsets), EnsureSchemas(t.Context(), c))
		assertKafkaError(t, "replication factor "+factor, err, nil, "")
	}
}

func TestTopicPolicyLimitsCustomSystemLayouts(t *testing.T) {
	c := newPolicyCluster(t, "max.partitions=2 min.replication.factor=3")
	for _, name := range append(slices.Sorted(maps.Keys(internalTopics)), metadata.Schemas) {
		for rule, n := range map[string]NewTopic{
			"max.partitions": {Partitions: 200, Replicas: 3}, "min.replication.factor": {Partitions: 1, Replicas: 1},
		} {
			n.Name, n.AllowCustomLayout = name, true
			n.ApplyInternalDefaults(c)
			assertKafkaError(t, name, n.Plan(c), kerr.PolicyViolation, rule)
		}
	}
	assertKafkaError(t, "external registry", EnsureSchemas(t.Context(), c), nil, "")
	err := AddPartitions(t.Context(), c, c.Image().Topics[metadata.Schemas], 200, nil, nil, false)
	assertKafkaError(t, "added partitions", err, kerr.PolicyViolation, "max.partitions")
}
