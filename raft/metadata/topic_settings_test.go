package metadata

import (
	"reflect"
	"testing"
	"unsafe"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// newSettingsMachine returns node 1's state machine with the topics "own", which has an override,
// and "plain".
func newSettingsMachine(t *testing.T, static map[string]string) (m *Machine, do func(Command)) {
	t.Helper()
	m = NewMachineForNode(LocalConfig{Node: 1, Static: configdef.StoredValues(configdef.Broker, static)})
	do = func(c Command) {
		t.Helper()
		if r := applyCommand(t, m, c); r.Err != nil {
			t.Fatalf("command rejected: %v", r.Err)
		}
	}

	do(Command{FormCluster: &FormCluster{ClusterID: "c", InitialNodes: map[NodeID]uint64{1: 1, 2: 2}}})
	for id := range NodeID(2) {
		do(Command{RegisterNode: &RegisterNode{Node: Node{ID: id + 1, Incarnation: uint64(id) + 1}}})
	}
	do(Command{CreateTopic: &CreateTopic{Name: "plain", ID: TopicID{1}, Placement: [][]NodeID{{1}}}})
	do(Command{
		CreateTopic: &CreateTopic{
			Name:      "own",
			ID:        TopicID{2},
			Placement: [][]NodeID{{1}},
			Configs:   map[string]string{"max.message.bytes": "100"},
		},
	})
	return m, do
}

// setConfigCommand sets a topic config, or a node config if topic is nil.
func setConfigCommand(node NodeID, topic *TopicID, name, value string) Command {
	c := &AlterConfigs{Topic: topic, Set: map[string]*string{name: &value}}
	if topic == nil {
		c.Node = &node
	}
	return Command{AlterConfigs: c}
}

func TestTopicSettingsPrecedence(t *testing.T) {
	m, do := newSettingsMachine(t, map[string]string{"message.max.bytes": "2000", "log.retention.hours": "2"})
	limits := func(stage string, plain, own int) {
		t.Helper()
		for name, want := range map[string]int{"plain": plain, "own": own} {
			if got := m.Image().Topics[name].Settings().MaxMessageBytes; got != want {
				t.Errorf("%s: max.message.bytes of %s is %d, want %d", stage, name, got, want)
			}
		}
	}

	limits("static config", 2000, 100)
	if got := m.Image().Topics["own"].Settings().Policy.RetentionMS; got != 7_200_000 {
		t.Errorf("got retention.ms %d from log.retention.hours=2, want 7200000", got)
	}

	do(setConfigCommand(DefaultNode, nil, "message.max.bytes", "3000"))
	limits("the cluster's default", 3000, 100)

	before := m.Image()
	do(setConfigCommand(2, nil, "message.max.bytes", "5000"))
	limits("override on another node", 3000, 100)
	if m.Image().Topics["plain"] != before.Topics["plain"] {
		t.Error("another node's config changed a local topic")
	}

	do(setConfigCommand(1, nil, "message.max.bytes", "4000"))
	limits("node override", 4000, 100)
	if m.Image().Topics["own"] != before.Topics["own"] {
		t.Error("unaffected topic was copied")
	}
	if got := before.Topics["plain"].Settings().MaxMessageBytes; got != 3000 {
		t.Errorf("previous image was mutated: got max.message.bytes %d, want 3000", got)
	}

	do(setConfigCommand(0, &TopicID{2}, "max.message.bytes", "200"))
	limits("topic override", 4000, 200)

	do(setConfigCommand(1, nil, "replica.selector.class", ""))
	if m.Image().Broker().RackAware {
		t.Error("broker settings ignore the node override")
	}

	restored := NewMachineForNode(m.image.local)
	if err := restored.Restore(m.Snapshot()); err != nil {
		t.Fatalf("restore snapshot: %v", err)
	}
	expectSameImage(t, restored, m)
}

// Adding partitions does not recompute a topic's settings.
func TestTopicSettingsReusedAfterPartitionChange(t *testing.T) {
	m, do := newSettingsMachine(t, nil)
	before := m.Image().Topics["own"]

	do(Command{CreatePartitions: &CreatePartitions{ID: TopicID{2}, From: 1, Placement: [][]NodeID{{2}}}})

	after := m.Image().Topics["own"]
	if after == before {
		t.Error("adding partitions did not copy the topic")
	}
	if after.Settings() != before.Settings() {
		t.Error("adding partitions recomputed the settings")
	}
}

// Config strings are parsed into the corresponding fields.
func TestTopicSettingsParsing(t *testing.T) {
	got := *(&Topic{Configs: map[string]string{
		"compression.type": "zstd", "message.timestamp.type": "LogAppendTime", "min.insync.replicas": "2",
		"cleanup.policy":                  "compact,delete",
		"message.timestamp.before.max.ms": "5", "message.timestamp.after.max.ms": " 6",
		"max.message.bytes": "2147483647",
	}}).Settings()

	want := TopicSettings{
		MaxMessageBytes: batch.MaxBytes,
		MinInSync:       2,
		AppendTime:      true,
		BeforeMS:        5,
		AfterMS:         6,
		Codec:           4,
		CodecLevel:      3,
		RequireKeys:     true,
	}
	want.Tier.LocalMS, want.Tier.LocalBytes, want.Tier.LagBytes = got.Policy.RetentionMS, -1, -1
	want.Tier.SegmentMS = got.Policy.SegmentMS
	want.Policy = got.Policy

	if got != want {
		t.Errorf("got settings %+v, want %+v", got, want)
	}
	if !got.Policy.Compact {
		t.Error("got Compact = false for compact,delete, want true")
	}
	if !got.Policy.Delete {
		t.Error("got Delete = false for compact,delete, want true")
	}

	defaults := (&Topic{}).Settings()
	if defaults.Codec != -1 {
		t.Errorf("got default Codec %v, want -1", defaults.Codec)
	}
	if defaults.AppendTime {
		t.Error("got default AppendTime = true, want false")
	}
	if defaults.MaxMessageBytes != 1_048_588 {
		t.Errorf("got default MaxMessageBytes %v, want 1_048_588", defaults.MaxMessageBytes)
	}
}

// Small nodes cannot replicate batches above 32 MiB.
func TestMaxMessageBytesDependsOnMemory(t *testing.T) {
	const base, configured = 33_554_408, 52_428_800
	for memory, want := range map[int64]int{0: configured, 1 << 30: configured, 800 << 20: 40 << 20, 256 << 20: base} {
		h := newFixture(t, 1)
		h.m.image.local.Memory = memory
		value := "52428800"

		h.mustApply(Command{
			AlterConfigs: &AlterConfigs{Topic: &TopicID{1}, Set: map[string]*string{"max.message.bytes": &value}},
		})

		if got := h.m.Image().Topics["t"].Settings().MaxMessageBytes; got != want {
			t.Errorf("memory %d: got %d, want %d", memory, got, want)
		}
	}
}

// Each broker default changes the effective settings in the same way as the topic override.
func TestBrokerDefaultsApplyToTopics(t *testing.T) {
	for _, tc := range []struct{ broker, topic, value string }{
		{broker: "compression.type", topic: "compression.type", value: "lz4"},
		{broker: "log.cleaner.delete.retention.ms", topic: "delete.retention.ms", value: "7"},
		{broker: "log.cleaner.max.compaction.lag.ms", topic: "max.compaction.lag.ms", value: "7"},
		{broker: "log.cleaner.min.cleanable.ratio", topic: "min.cleanable.dirty.ratio", value: "0.7"},
		{broker: "log.cleaner.min.compaction.lag.ms", topic: "min.compaction.lag.ms", value: "7"},
		{broker: "log.cleanup.policy", topic: "cleanup.policy", value: "compact"},
		{broker: "log.message.timestamp.after.max.ms", topic: "message.timestamp.after.max.ms", value: "7"},
		{broker: "log.message.timestamp.before.max.ms", topic: "message.timestamp.before.max.ms", value: "7"},
		{broker: "log.message.timestamp.type", topic: "message.timestamp.type", value: "LogAppendTime"},
		{broker: "log.retention.bytes", topic: "retention.bytes", value: "7"},
		{broker: "log.roll.ms", topic: "segment.ms", value: "7"},
		{broker: "log.segment.bytes", topic: "segment.bytes", value: "7000000"},
		{broker: "min.insync.replicas", topic: "min.insync.replicas", value: "7"},
	} {
		l := LocalConfig{Static: configdef.StoredValues(configdef.Broker, map[string]string{tc.broker: tc.value})}
		got := *l.topicSettings(&Image{}, &Topic{})
		want := *(&Topic{Configs: map[string]string{tc.topic: tc.value}}).Settings()

		if got != want {
			t.Errorf("%s=%s: got settings %+v, want %+v", tc.broker, tc.value, got, want)
		}
		if got == *(&Topic{}).Settings() {
			t.Errorf("%s=%s: got the default settings, want a change", tc.broker, tc.value)
		}
	}
}

func TestInternalTopicCompactionThreshold(t *testing.T) {
	m, do := newSettingsMachine(t, nil)
	do(Command{CreateTopic: &CreateTopic{
		Name: ConsumerOffsets, ID: TopicID{3}, Internal: true, Placement: [][]NodeID{{1}},
	}})

	for name, want := range map[string]int64{"plain": 1 << 30, ConsumerOffsets: maxInternalSegmentBytes} {
		if got := m.Image().Topics[name].Settings().Policy.SegmentBytes; got != want {
			t.Errorf("%s is compacted after %d bytes, want %d", name, got, want)
		}
	}
}

func TestAlterConfigsCopiesTopicMapsOncePerPublishedImage(t *testing.T) {
	h := newFixture(t, 1)
	setRetention := func(value string) Result {
		return h.apply(Command{
			AlterConfigs: &AlterConfigs{Topic: &TopicID{1}, Set: map[string]*string{"retention.ms": &value}},
		})
	}

	var published []*Image
	for _, values := range [][]string{{"1000", "2000", "3000"}, {"4000", "5000"}} {
		copies := map[unsafe.Pointer]bool{}
		for _, value := range values {
			if r := setRetention(value); r.Err != nil {
				t.Fatal(r.Err)
			}
			copies[reflect.ValueOf(h.m.image.Topics).UnsafePointer()] = true
		}
		if len(copies) != 1 {
			t.Errorf("%d changes made %d copies of the topics, want 1", len(values), len(copies))
		}
		published = append(published, h.m.Image())
	}

	for i, want := range []string{"3000", "5000"} {
		byName, byID := published[i].Topics["t"], published[i].ByID[TopicID{1}]
		if got := byName.Configs["retention.ms"]; got != want || byID != byName {
			t.Errorf("published image %d has retention.ms=%s and %s, want %s",
				i, got, byID.Configs["retention.ms"], want)
		}
	}
}
