package handler

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// overridingCluster has four nodes and the given broker settings. Its topic t has one partition,
// three replicas and the default retention of 7 days.
type overridingCluster struct {
	resolvingCluster
	values configdef.Values
}

func (c overridingCluster) Setting(name string) configdef.Value {
	if v, ok := c.values[name]; ok {
		return v
	}
	return c.resolvingCluster.Setting(name)
}

// parsePairs parses space-separated name=value pairs and adds prefix to each name.
func parsePairs(prefix, text string) map[string]string {
	pairs := make(map[string]string)
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		pairs[prefix+name] = value
	}
	return pairs
}

func newOverridingCluster(t *testing.T, settings map[string]string) overridingCluster {
	values, err := configdef.ParseBroker(settings)
	if err != nil {
		t.Fatal(err)
	}
	return overridingCluster{resolvingCluster{&limitedCluster{newFakeCluster(t, 4), 1000}, 2}, values}
}

func newPolicyCluster(t *testing.T, rules string) overridingCluster {
	return newOverridingCluster(t, parsePairs("topic.policy.", rules))
}

const unsatisfiedPolicy = "name.pattern=x min.partitions=99 max.replication.factor=1 max.retention.ms=1"

func TestTopicPolicyAppliesToEveryPath(t *testing.T) {
	only := func(name string) map[string]topicPath { return map[string]topicPath{name: growthPaths[name]} }
	grow, reassign := only("CreatePartitions"), only("AlterPartitionAssignments")
	for _, tc := range []struct {
		paths                 map[string]topicPath
		rules, topic, configs string
		allowed               bool
	}{
		{creationPaths, "name.pattern=a|ab", "ab", "", true},
		{creationPaths, "name.pattern=a|b", "ab", "", false},
		{creationPaths, "min.partitions=2 max.partitions=2", "n", "", true},
		{creationPaths, "min.partitions=3", "n", "", false},
		{creationPaths, "max.partitions=1", "n", "", false},
		{creationPaths, "min.replication.factor=4", "n", "", false},
		{creationPaths, "max.replication.factor=1", "n", "", false},
		{creationPaths, "max.retention.ms=9", "n", "", false},
		{creationPaths, "max.retention.ms=9", "n", "retention.ms=9", true},
		{creationPaths, "max.retention.ms=9", "n", "retention.ms=9 cleanup.policy=", false},
		{creationPaths, "max.retention.ms=9", "n", "cleanup.policy=compact", true},
		{creationPaths, "max.retention.bytes=9", "n", "", false},
		{creationPaths, "min.retention.bytes=9", "n", "", true},
		{creationPaths, unsatisfiedPolicy + " exempt.pattern=n.*", "new", "", true},
		{alterationPaths, unsatisfiedPolicy, "t", "segment.ms=5000", true},
		{alterationPaths, "max.retention.ms=9", "t", "retention.ms=10", true},
		{alterationPaths, "max.retention.ms=9", "t", "retention.ms=-1", false},
		{alterationPaths, "max.retention.ms=9 exempt.pattern=t", "t", "retention.ms=-1", true},
		{alterationPaths, "min.retention.bytes=9", "t", "retention.bytes=8", false},
		{grow, "max.partitions=1", "t", "", false},
		{grow, unsatisfiedPolicy, "t", "", true},
		{reassign, "max.replication.factor=3", "t", "", false},
		{reassign, "min.replication.factor=5", "t", "", true},
	} {
		for name, path := range tc.paths {
			if name == "mirror creation" {
				continue // The cluster has no mirror. See TestTopicPolicyExemptsSystemTopicsAndMirrors.
			}
			c := newPolicyCluster(t, tc.rules)
			before := c.Image().Topics
			err := path(t, c, topicChange{tc.topic, 2, parsePairs("", tc.configs)})
			rejected := protocol.Code(err) == kerr.PolicyViolation.Code && maps.Equal(c.Image().Topics, before)
			if allowed := tc.allowed || name == "restore"; allowed && err != nil || !allowed && !rejected {
				t.Errorf("%s with %q under %q: got %v, want allowed = %t", name, tc.configs, tc.rules, err, allowed)
			}
		}
	}
}

func TestTopicPolicyExemptsSystemTopicsAndMirrors(t *testing.T) {
	c, ctx := newPolicyCluster(t, unsatisfiedPolicy+" max.partitions=1"), t.Context()
	if err := errors.Join(
		topicadmin.EnsureInternal(ctx, c, metadata.ConsumerOffsets),
		topicadmin.EnsureSchemas(ctx, c),
	); err != nil {
		t.Fatal(err)
	}
	mirrored := *c.Image().Topics["t"]
	mirrored.Mirror = &metadata.TopicMirror{Name: "m"}
	if err := errors.Join(
		(&topicadmin.NewTopic{Name: "n", Partitions: 2, Replicas: 3, Mirror: mirrored.Mirror}).Plan(c),
		topicadmin.AddPartitions(ctx, c, &mirrored, 2, nil, nil, false),
		topicadmin.SetConfigs(ctx, c, &mirrored, parsePairs("", "retention.ms=-1")),
	); err != nil {
		t.Fatal(err)
	}
}

func TestTopicPolicyCoversCleanupPolicyChanges(t *testing.T) {
	c := newPolicyCluster(t, "min.retention.ms=9")
	set := func(topic *metadata.Topic, configs string) error {
		return topicadmin.SetConfigs(t.Context(), c, topic, parsePairs("", configs))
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
