package topicadmin

import (
	"errors"
	"maps"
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
		configs := parsePairs("", "troupe.deletion.protection=true cleanup.policy=")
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
		{compact, "max.compaction.lag.ms=1", ""},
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

func TestEnablingProtectionConflictsWithConcurrentLimit(t *testing.T) {
	c := newFakeCluster(t, 3)
	stale := c.Image().Topics["t"]
	assertKafkaError(t, "raise", SetConfigs(t.Context(), c, stale, parsePairs("", "retention.ms=-1")), nil, "")

	err := SetConfigs(t.Context(), c, stale, parsePairs("", "troupe.deletion.protection=true"))
	if !errors.Is(err, metadata.ErrConfigConflict) {
		t.Errorf("got %v, want a conflict instead of overwriting the retention with its default", err)
	}
}

func TestDeletionProtectionRequiresOwnValues(t *testing.T) {
	const protect = "troupe.deletion.protection=true "
	for configs, missing := range map[string]string{
		"":                       "cleanup.policy=delete, retention.bytes=-1, retention.ms=604800000",
		"retention.ms=5":         "cleanup.policy=delete, retention.bytes=-1",
		"cleanup.policy=compact": "delete.retention.ms=86400000, min.compaction.lag.ms=0",
		"cleanup.policy=compact,delete retention.ms=5 delete.retention.ms=5": "min.compaction.lag.ms=0, retention.bytes=-1",
	} {
		c := newFakeCluster(t, 3)
		wanted := parsePairs("", protect+configs)
		change := metadata.AlterConfigs{Set: configdef.SetAll(wanted)}
		text := "also set " + missing + " ("

		assertKafkaError(t, "create", Ensure(t.Context(), c, "new", wanted), kerr.PolicyViolation, text)
		err := AlterConfigs(t.Context(), c, c.Image().Topics["t"], change, false)
		assertKafkaError(t, "alter", err, kerr.PolicyViolation, text)

		n := NewTopic{Name: "new", Partitions: 1, Replicas: 1, Configs: wanted, CompleteProtection: true}
		if err := n.Plan(c); err != nil || configdef.FormatPairs(n.AddedConfigs) != missing {
			t.Errorf("%s: got the added values %v and error %v, want %s", configs, n.AddedConfigs, err, missing)
		}

		assertKafkaError(t, "complete", SetConfigs(t.Context(), c, c.Image().Topics["t"], wanted), nil, "")
		topic := c.Image().Topics["t"]
		if !maps.Equal(topic.Configs, n.Configs) {
			t.Errorf("%s: got the overrides %v, want %v", configs, topic.Configs, n.Configs)
		}

		// The default has the same value, but could change later.
		for name := range n.AddedConfigs {
			err := AlterConfigs(t.Context(), c, topic, metadata.AlterConfigs{Set: map[string]*string{name: nil}}, false)
			assertKafkaError(t, "delete "+name, err, kerr.PolicyViolation, "also set "+name+"=")
		}
	}
}

func TestProtectionIsNotCompletedWhileDefaultsDiffer(t *testing.T) {
	c := newFakeCluster(t, 3)
	protect := func(configs string) error {
		return SetConfigs(t.Context(), c, c.Image().Topics["t"], parsePairs("", configs+" troupe.deletion.protection=true"))
	}

	c.restartWith(t, 2, "log.cleanup.policy=compact log.retention.hours=1")
	assertKafkaError(t, "policy", protect(""), kerr.PolicyViolation, "differ in log.cleanup.policy")
	assertKafkaError(t, "file", protect("cleanup.policy=delete"), kerr.PolicyViolation, "differ in log.retention.ms")

	c.mustSubmit(t, metadata.Command{AlterConfigs: &metadata.AlterConfigs{
		Node: new(metadata.NodeID(3)), Set: map[string]*string{"log.retention.bytes": new("5")},
	}})
	const own = "cleanup.policy=delete retention.ms=5"
	assertKafkaError(t, "dynamic", protect(own), kerr.PolicyViolation, "differ in log.retention.bytes")
	assertKafkaError(t, "explicit values", protect(own+" retention.bytes=5"), nil, "")
}

func TestOnlyExplicitFalseRemovesProtection(t *testing.T) {
	protected := &metadata.Topic{Name: "t", Configs: parsePairs("", "troupe.deletion.protection=true")}
	protection := func(value *string) map[string]*string {
		return map[string]*string{configdef.DeletionProtection: value}
	}

	for _, test := range []struct {
		topic      *metadata.Topic
		change     metadata.AlterConfigs
		isRejected bool
	}{
		{protected, metadata.AlterConfigs{Set: protection(nil)}, true},
		{protected, metadata.AlterConfigs{Replace: true}, true},
		{protected, metadata.AlterConfigs{}, false},
		{protected, metadata.AlterConfigs{Set: protection(new("false"))}, false},
		{protected, metadata.AlterConfigs{Set: protection(new("false")), Replace: true}, false},
		{protected, metadata.AlterConfigs{Set: protection(new("true")), Replace: true}, false},
		{&metadata.Topic{}, metadata.AlterConfigs{Set: protection(nil)}, false},
	} {
		if err := CheckProtectionRetained(test.topic, test.change); (err != nil) != test.isRejected {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}

// storeIncompleteProtection protects topic t without its own values, as stored metadata can.
func (f *fakeCluster) storeIncompleteProtection(t *testing.T) {
	t.Helper()
	f.mustSubmit(t, metadata.Command{AlterConfigs: &metadata.AlterConfigs{
		Topic: &f.Image().Topics["t"].ID, Set: map[string]*string{configdef.DeletionProtection: new("true")},
	}})
}

func TestIncompleteProtectionChecksAllLimits(t *testing.T) {
	c := newFakeCluster(t, 3)
	c.storeIncompleteProtection(t)
	set := func(configs string) error {
		return SetConfigs(t.Context(), c, c.Image().Topics["t"], parsePairs("", configs))
	}

	c.restartWith(t, 2, "log.cleanup.policy=compact") // The combined policy uses no limit.
	for _, limit := range []string{"retention.ms", "retention.bytes", "delete.retention.ms"} {
		assertKafkaError(t, limit, set(limit+"=1"), kerr.PolicyViolation, limit+" cannot change")
	}
	if c.Image().CheckDefaultsRetainRecords(metadata.DefaultNode, parsePairs("", "log.retention.ms=1")) == nil {
		t.Error("a shorter default was accepted")
	}
	c.restartWith(t, 2, "")

	// Terraform repeats its whole definition, and waits until the overrides equal it.
	definition := parsePairs("", "troupe.deletion.protection=true max.message.bytes=5")
	change := metadata.AlterConfigs{Set: configdef.SetAll(definition), Replace: true}
	err := AlterConfigs(t.Context(), c, c.Image().Topics["t"], change, false)
	if got := c.Image().Topics["t"].Configs; err != nil || !maps.Equal(got, definition) {
		t.Errorf("got the overrides %v and error %v, want %v", got, err, definition)
	}

	assertKafkaError(t, "complete", set("troupe.deletion.protection=true"), nil, "")
	if topic := c.Image().Topics["t"]; topic.HasIncompleteProtection() {
		t.Errorf("the protection is still incomplete: %v", topic.Configs)
	}
}

// Any node can lead the topic, so the defaults of every node count.
func TestDeletionProtectionChecksDefaultsOfEveryNode(t *testing.T) {
	c := newFakeCluster(t, 3)
	c.storeIncompleteProtection(t)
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
	c.storeIncompleteProtection(t)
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
