package topicadmin

import (
	"errors"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const unsatisfiedPolicy = "name.pattern=x min.partitions=99 max.replication.factor=1 max.retention.ms=1"

// newPolicyCluster returns a cluster of four nodes. Its topic t has the default retention of 7 days.
func newPolicyCluster(t *testing.T, rules string) *fakeCluster {
	c := newFakeCluster(t, 4)
	c.configure(t, parsePairs("topic.policy.", rules))
	return c
}

func TestTopicPolicy(t *testing.T) {
	create := func(c Cluster, topic string, configs map[string]string) error {
		_, err := Create(t.Context(), c, NewTopic{Name: topic, Partitions: 2, Replicas: -1, Configs: configs})
		return err
	}
	alter := func(c Cluster, topic string, configs map[string]string) error {
		return SetConfigs(t.Context(), c, c.Image().Topics[topic], configs)
	}
	grow := func(c Cluster, topic string, _ map[string]string) error {
		return AddPartitions(t.Context(), c, c.Image().Topics[topic], 2, nil, nil, false)
	}
	reassign := func(c Cluster, topic string, _ map[string]string) error {
		r := Reassignment{Topic: topic, Nodes: []metadata.NodeID{1, 2, 3, 4}, AllowResize: true}
		return Reassign(t.Context(), c, r)
	}
	for n, tc := range []struct {
		change                func(c Cluster, topic string, configs map[string]string) error
		rules, topic, configs string
		allowed               bool
	}{
		{create, "name.pattern=a|ab", "ab", "", true},
		{create, "name.pattern=a|b", "ab", "", false},
		{create, "min.partitions=2 max.partitions=2", "n", "", true},
		{create, "min.partitions=3", "n", "", false},
		{create, "max.partitions=1", "n", "", false},
		{create, "min.replication.factor=4", "n", "", false},
		{create, "max.replication.factor=1", "n", "", false},
		{create, "max.retention.ms=9", "n", "", false},
		{create, "max.retention.ms=9", "n", "retention.ms=9", true},
		{create, "max.retention.ms=9", "n", "retention.ms=9 cleanup.policy=", false},
		{create, "max.retention.ms=9", "n", "cleanup.policy=compact", true},
		{create, "max.retention.bytes=9", "n", "", false},
		{create, "min.retention.bytes=9", "n", "", true},
		{create, unsatisfiedPolicy + " exempt.pattern=n.*", "new", "", true},
		{alter, unsatisfiedPolicy, "t", "segment.ms=5000", true},
		{alter, "max.retention.ms=9", "t", "retention.ms=10", true},
		{alter, "max.retention.ms=9", "t", "retention.ms=-1", false},
		{alter, "max.retention.ms=9 exempt.pattern=t", "t", "retention.ms=-1", true},
		{alter, "min.retention.bytes=9", "t", "retention.bytes=8", false},
		{grow, "max.partitions=1", "t", "", false},
		{grow, unsatisfiedPolicy, "t", "", true},
		{reassign, "max.replication.factor=3", "t", "", false},
		{reassign, "min.replication.factor=5", "t", "", true},
	} {
		c := newPolicyCluster(t, tc.rules)
		before := c.Image().Topics
		err := tc.change(c, tc.topic, parsePairs("", tc.configs))
		rejected := protocol.Code(err) == kerr.PolicyViolation.Code && maps.Equal(c.Image().Topics, before)
		if tc.allowed && err != nil || !tc.allowed && !rejected {
			t.Errorf("case %d with %q under %q: got %v, want allowed = %t", n, tc.configs, tc.rules, err, tc.allowed)
		}
	}
}

func TestTopicPolicyExemptsSystemTopicsAndCopies(t *testing.T) {
	c, ctx := newPolicyCluster(t, unsatisfiedPolicy+" max.partitions=1"), t.Context()
	if err := errors.Join(
		EnsureInternal(ctx, c, metadata.ConsumerOffsets),
		EnsureSchemas(ctx, c),
	); err != nil {
		t.Fatal(err)
	}
	mirrored := *c.Image().Topics["t"]
	mirrored.Mirror = &metadata.TopicMirror{Name: "m"}
	if err := errors.Join(
		(&NewTopic{Name: "n", Partitions: 2, Replicas: 3, Mirror: mirrored.Mirror}).Plan(c),
		(&NewTopic{Name: "n", Partitions: 2, Replicas: 3, RestoredFrom: "point"}).Plan(c),
		AddPartitions(ctx, c, &mirrored, 2, nil, nil, false),
		SetConfigs(ctx, c, &mirrored, parsePairs("", "retention.ms=-1")),
	); err != nil {
		t.Fatal(err)
	}
}

func TestTopicPolicyCoversCleanupPolicyChanges(t *testing.T) {
	c := newPolicyCluster(t, "min.retention.ms=9")
	set := func(topic *metadata.Topic, configs string) error {
		return SetConfigs(t.Context(), c, topic, parsePairs("", configs))
	}
	stale := c.Image().Topics["t"]
	if err := set(stale, "cleanup.policy=compact retention.ms=1"); err != nil {
		t.Fatal(err)
	}
	if err := set(stale, "cleanup.policy=delete"); !errors.Is(err, metadata.ErrConfigConflict) {
		t.Errorf("concurrent change: got %v, want a conflict", err)
	}
	assertKafkaError(t, "enabling deletion", set(c.Image().Topics["t"], "cleanup.policy=delete"),
		kerr.PolicyViolation, "retention.ms would be 1; specify at least 9")
}
