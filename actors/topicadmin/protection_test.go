package topicadmin

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestDeletionProtectionRequiresFeatureLevel(t *testing.T) {
	c := &fakeCluster{local: metadata.LocalConfig{Node: 1}, machine: metadata.NewMachine()}
	c.mustSubmit(t, metadata.Command{FormCluster: &metadata.FormCluster{
		ClusterID: "c", InitialNodes: map[metadata.NodeID]uint64{1: 1},
	}})
	c.register(t, 1)
	assertKafkaError(t, "unprotected topic", Ensure(t.Context(), c, "t", nil), nil, "")

	check := func(want *kerr.Error, text string) {
		t.Helper()
		configs := map[string]string{configdef.DeletionProtection: "true"}
		assertKafkaError(t, "alter", SetConfigs(t.Context(), c, c.Image().Topics["t"], configs), want, text)
		assertKafkaError(t, "create", Ensure(t.Context(), c, "new", configs), want, text)

		restored := NewTopic{Name: "r", Partitions: 1, Replicas: 1, Configs: configs, AllowConflicts: true}
		assertKafkaError(t, "restore", restored.Plan(c), want, text)

		isListed := len(c.Image().EnabledTopicSettings()) == len(configdef.TopicSettings)
		if isListed != (want == nil) {
			t.Errorf("the setting is listed: got %v, want %v", isListed, want == nil)
		}
	}
	check(kerr.InvalidConfig, "troupe broker features --set troupe.version=2")

	c.mustSubmit(t, metadata.Command{UpdateFeatures: &metadata.UpdateFeatures{Updates: []metadata.FeatureUpdate{
		{Name: metadata.ClusterVersion, Level: metadata.LevelDeletionProtection},
	}}})
	check(nil, "")
}

func TestDeletionProtectionRetainsRemoteRecords(t *testing.T) {
	c := newFakeCluster(t, 3)
	c.configure(t, parsePairs("", "object.store.url=file:///bucket remote.log.storage.system.enable=true"))
	set := func(configs string) error {
		return SetConfigs(t.Context(), c, c.Image().Topics["t"], parsePairs("", configs))
	}
	const disable = "remote.storage.enable=false remote.log.delete.on.disable=true"

	assertKafkaError(t, "protect", set("remote.storage.enable=true troupe.deletion.protection=TRUE"), nil, "")
	assertKafkaError(t, "disable tiering", set(disable), kerr.PolicyViolation, "protected from deletion")

	assertKafkaError(t, "unprotect", set("troupe.deletion.protection=false"), nil, "")
	assertKafkaError(t, "disable tiering without protection", set(disable), nil, "")
}

func TestDeletionProtectionRejectsLossySettings(t *testing.T) {
	const compact = "cleanup.policy=compact"
	for _, test := range []struct{ before, change, rejected string }{
		{"retention.ms=-1", "retention.ms=9000000000000", "retention.ms"},
		{"retention.ms=10", "retention.ms=9", "retention.ms"},
		{"retention.ms=10", "retention.ms=10", ""},
		{"retention.ms=10", "retention.ms=11", ""},
		{"retention.ms=10", "retention.ms=-1", ""},
		{"retention.ms=10", "retention.bytes=0", "retention.bytes"},
		{"retention.ms=10", "delete.retention.ms=0 segment.ms=1", ""},
		{"retention.ms=10", compact, "cleanup.policy"},
		{compact, compact + ",delete", "cleanup.policy"},
		{compact + ",delete", "cleanup.policy=delete,compact", ""},
		{compact, "retention.ms=1", ""},
		{compact, "delete.retention.ms=0", "delete.retention.ms"},
		{compact + " min.compaction.lag.ms=10", "min.compaction.lag.ms=9", "min.compaction.lag.ms"},
	} {
		c := newFakeCluster(t, 3)
		set := func(configs string) error {
			return SetConfigs(t.Context(), c, c.Image().Topics["t"], parsePairs("", configs))
		}
		assertKafkaError(t, "protect", set(test.before+" troupe.deletion.protection=true"), nil, "")

		var want *kerr.Error
		if test.rejected != "" {
			want = kerr.PolicyViolation
		}
		assertKafkaError(t, test.before+", then "+test.change, set(test.change), want, test.rejected)
	}
}

func TestDeletionProtectionConflictsWithConcurrentChanges(t *testing.T) {
	c := newFakeCluster(t, 3)
	stale := c.Image().Topics["t"]
	assertKafkaError(t, "protect",
		SetConfigs(t.Context(), c, stale, map[string]string{configdef.DeletionProtection: "true"}), nil, "")

	for _, change := range []metadata.AlterConfigs{{Replace: true}, {Set: map[string]*string{"retention.bytes": new("1")}}} {
		if err := AlterConfigs(t.Context(), c, stale, change, false); !errors.Is(err, metadata.ErrConfigConflict) {
			t.Errorf("%+v: got %v, want a conflict", change, err)
		}
	}
}

// Any node can lead the topic, so the defaults of every node count.
func TestDeletionProtectionChecksDefaultsOfEveryNode(t *testing.T) {
	c := newFakeCluster(t, 3)
	protection := map[string]string{configdef.DeletionProtection: "true"}
	assertKafkaError(t, "protect", SetConfigs(t.Context(), c, c.Image().Topics["t"], protection), nil, "")
	c.mustSubmit(t, metadata.Command{AlterConfigs: &metadata.AlterConfigs{
		Node: new(metadata.NodeID(2)), Set: map[string]*string{"log.retention.ms": new("-1")},
	}})

	for _, test := range []struct {
		node       metadata.NodeID
		configs    map[string]string
		isRejected bool
	}{
		{2, nil, true},
		{3, map[string]string{"log.retention.ms": "1"}, true},
		{3, map[string]string{"log.retention.ms": "-1"}, false},
		{metadata.DefaultNode, map[string]string{"log.retention.bytes": "1"}, true},
		{metadata.DefaultNode, map[string]string{"log.roll.ms": "1"}, false},
	} {
		if err := c.Image().CheckDefaultsRetainRecords(test.node, test.configs); (err != nil) != test.isRejected {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}

// A node that joins later has none of the overrides that hide a short default from today's nodes.
func TestDeletionProtectionChecksDefaultsOfFutureNodes(t *testing.T) {
	c := newFakeCluster(t, 3)
	setDefault := func(node metadata.NodeID, retention string) {
		c.mustSubmit(t, metadata.Command{AlterConfigs: &metadata.AlterConfigs{
			Node: &node, Set: map[string]*string{"log.retention.ms": &retention},
		}})
	}
	set := func(configs string) error {
		return SetConfigs(t.Context(), c, c.Image().Topics["t"], parsePairs("", configs))
	}
	assertKafkaError(t, "protect", set("troupe.deletion.protection=true"), nil, "")
	for node := range c.Image().Nodes {
		setDefault(node, "-1")
	}

	if c.Image().CheckDefaultsRetainRecords(metadata.DefaultNode, parsePairs("", "log.retention.ms=1")) == nil {
		t.Error("a shorter cluster-wide default was accepted")
	}

	assertKafkaError(t, "set the topic's own retention", set("retention.ms=-1"), nil, "")
	setDefault(metadata.DefaultNode, "1")
	if c.Image().CheckOverridesRetainRecords(c.Image().Topics["t"], nil) == nil {
		t.Error("the topic could return to a shorter cluster-wide default")
	}
}
