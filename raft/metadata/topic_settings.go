package metadata

import (
	"maps"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/memshare"
	"github.com/troupe-mq/troupe/raft/partition"
)

// TopicSettings contains a topic's effective settings on one node: topic overrides, falling back to
// broker settings. It is immutable.
type TopicSettings struct {
	MaxMessageBytes int
	MinInSync       int
	AppendTime      bool  // message.timestamp.type is LogAppendTime
	BeforeMS        int64 // message.timestamp.before.max.ms
	AfterMS         int64 // message.timestamp.after.max.ms
	Codec           int8  // codec of stored batches; -1 retains the producer's
	CodecLevel      int   // Kafka compression level for Codec; 0 if the codec has no levels
	DeadLetters     bool  // share groups may write dead-letter records to the topic
	RequireKeys     bool  // records without a key are rejected, because compaction would delete them
	Policy          partition.Policy
	Tier            partition.TierPolicy
	Schemas         SchemaPolicy
}

// SchemaPolicy configures the schema validation of produced records. The zero value disables it.
type SchemaPolicy struct {
	Key, Value SchemaRule
	ReportOnly bool // invalid records are counted and appended
}

// Enabled reports whether keys or values are validated.
func (p *SchemaPolicy) Enabled() bool { return p.Key.RequireID || p.Value.RequireID }

// SchemaRule configures the validation of either keys or values.
type SchemaRule struct {
	RequireID bool   // the level is id or full
	Decode    bool   // the level is full
	Subjects  string // comma-separated subjects and prefixes; empty selects the topic's own subject
}

func schemaPolicyOf(value func(name string) configdef.Value) SchemaPolicy {
	rule := func(level, subjects string) SchemaRule {
		return SchemaRule{
			RequireID: value(level).Text() != "none",
			Decode:    value(level).Text() == "full",
			Subjects:  value(subjects).Text(),
		}
	}
	return SchemaPolicy{
		Key:        rule("troupe.key.schema.validation", "troupe.key.schema.subjects"),
		Value:      rule("troupe.value.schema.validation", "troupe.value.schema.subjects"),
		ReportOnly: value("troupe.schema.validation.action").Text() == "report",
	}
}

// BrokerSettings caches the broker settings used on the request path.
type BrokerSettings struct {
	FetchMaxBytes int
	RackAware     bool // consumers are sent to replicas in their rack
}

// newTopicSettings builds TopicSettings from a topic's effective values.
func newTopicSettings(value func(name string) configdef.Value, maxBatchBytes int64) *TopicSettings {
	return &TopicSettings{
		MaxMessageBytes: int(min(value("max.message.bytes").Int(), maxBatchBytes)),
		MinInSync:       int(value("min.insync.replicas").Int()),
		AppendTime:      value("message.timestamp.type").Text() == "LogAppendTime",
		BeforeMS:        value("message.timestamp.before.max.ms").Int(),
		AfterMS:         value("message.timestamp.after.max.ms").Int(),
		Codec:           codecNumber(value("compression.type").Text()),
		CodecLevel:      codecLevel(value),
		DeadLetters:     value("errors.deadletterqueue.group.enable").Bool(),
		Policy:          partition.PolicyOf(value),
		Tier:            partition.TierPolicyOf(value),
		Schemas:         schemaPolicyOf(value),
	}
}

func codecLevel(value func(name string) configdef.Value) int {
	if s := configdef.Topic("compression." + value("compression.type").Text() + ".level"); s != nil {
		return int(value(s.Name).Int())
	}
	return 0
}

// MinISR returns min.insync.replicas, capped at the partition's replication factor as in Kafka. A
// move raises the cap only when it ends. Otherwise, writes would fail for the entire copy.
func (t *Topic) MinISR(p *Partition) int { return min(t.Settings().MinInSync, p.ExpectedISR()) }

// codecNumber returns the codec of compression.type, -1 to keep the producer's.
func codecNumber(name string) int8 {
	for number, codec := range [...]string{"uncompressed", "gzip", "snappy", "lz4", "zstd"} {
		if name == codec {
			return int8(number)
		}
	}
	return -1
}

// Settings returns the topic's effective settings on the local node. For a topic outside any image,
// it uses the topic overrides and Kafka's defaults.
func (t *Topic) Settings() *TopicSettings {
	if t.settings != nil {
		return t.settings
	}
	return LocalConfig{Node: DefaultNode}.topicSettings(&Image{}, t)
}

// Broker returns the local node's effective broker settings.
func (i *Image) Broker() *BrokerSettings {
	if i.broker != nil {
		return i.broker
	}
	return i.local.brokerSettings(i)
}

// LocalConfig contains the node-local inputs for resolving settings.
type LocalConfig struct {
	Node   NodeID
	Static configdef.Values // broker settings that the node was started with
	Memory int64            // the node's memory limit in bytes; 0 means unlimited
}

// MaxBatchBytes returns the size of the largest batch that this node accepts.
func (i *Image) MaxBatchBytes() int { return int(i.local.maxBatchBytes()) }

// maxBatchBytes returns the node's upper bound for max.message.bytes.
func (l LocalConfig) maxBatchBytes() int64 {
	if l.Memory == 0 {
		return batch.MaxBytes
	}
	return min(max(memshare.Batch.Of(l.Memory), batch.BaseMaxBytes), batch.MaxBytes)
}

// ExplicitSetting returns a broker setting's dynamic per-node, dynamic cluster-wide, combined or
// static value, in that order of precedence. It returns false if none is set.
func (l LocalConfig) ExplicitSetting(i *Image, name string) (configdef.Value, bool) {
	if v, ok := l.dynamicSetting(i, name); ok {
		return v, true
	}
	if v, ok := i.CombinedSetting(name); ok {
		return v, true
	}
	v, ok := l.Static[name]
	return v, ok
}

// dynamicSetting returns a broker setting's dynamic per-node or cluster-wide value.
func (l LocalConfig) dynamicSetting(i *Image, name string) (configdef.Value, bool) {
	for _, node := range [...]NodeID{l.Node, DefaultNode} {
		if v, ok := getParsed(i.nodeValues, node, configdef.Broker, i.NodeConfigs)[name]; ok {
			return v, true
		}
	}
	return configdef.Value{}, false
}

// Setting returns a broker setting's effective value.
func (l LocalConfig) Setting(i *Image, name string) configdef.Value {
	if v, ok := l.ExplicitSetting(i, name); ok {
		return v
	}
	return configdef.Broker(name).DefaultValue()
}

// TopicSetting returns a topic setting's effective value: the topic override or else the
// corresponding broker setting.
func (l LocalConfig) TopicSetting(i *Image, t *Topic, name string) configdef.Value {
	c := configdef.Topic(name)
	if v, own := c.Stored(t.Configs); own {
		return v
	}
	if c.Broker == "" {
		return c.DefaultValue()
	}
	return l.resolve(i, configdef.Broker(c.Broker))
}

// legacyTimeSettings maps millisecond broker settings to Kafka's synonyms in other units, in order
// of precedence.
var legacyTimeSettings = map[string][]struct {
	name string
	unit time.Duration
}{
	"log.retention.ms": {{"log.retention.minutes", time.Minute}, {"log.retention.hours", time.Hour}},
	"log.roll.ms":      {{"log.roll.hours", time.Hour}},
}

// resolve is like Setting, but also considers the synonyms in legacyTimeSettings.
func (l LocalConfig) resolve(i *Image, s *configdef.Setting) configdef.Value {
	if v, set := l.ExplicitSetting(i, s.Name); set {
		return v
	}

	for _, o := range legacyTimeSettings[s.Name] {
		if v, set := l.ExplicitSetting(i, o.name); set {
			millis := v.Int() * o.unit.Milliseconds()
			return s.IntValue(max(millis, -1)) // -1 means unlimited in every unit
		}
	}
	return s.DefaultValue()
}

// maxInternalSegmentBytes caps segment.bytes for the compaction of internal topics. A coordinator
// replays its log after a failover and needs only the latest value of each key.
const maxInternalSegmentBytes = 64 << 10

func (l LocalConfig) topicSettings(i *Image, t *Topic) *TopicSettings {
	value := func(name string) configdef.Value { return l.TopicSetting(i, t, name) }
	s := newTopicSettings(value, l.maxBatchBytes())

	// While the members' policies differ, nothing is compacted, but it may be once they agree.
	_, hasOwnPolicy := t.Configs[configdef.CleanupPolicy]
	_, hasDynamicPolicy := l.dynamicSetting(i, defaultCleanupPolicy)
	s.RequireKeys = s.Policy.Compact || (i.halfCompact && !hasOwnPolicy && !hasDynamicPolicy)

	if t.Internal {
		s.Policy.SegmentBytes = min(s.Policy.SegmentBytes, maxInternalSegmentBytes)
	}
	if t.Restoring {
		s.Policy.Compact = false
		s.Policy.RetentionMS = -1
		s.Policy.RetentionBytes = -1
	}
	return s
}

func (l LocalConfig) brokerSettings(i *Image) *BrokerSettings {
	return &BrokerSettings{
		FetchMaxBytes: int(l.Setting(i, "fetch.max.bytes").Int()),
		RackAware:     l.Setting(i, "replica.selector.class").Text() != "",
	}
}

// resolveTopicSettings computes t.settings if unset. Topics without overrides share one value.
func (i *Image) resolveTopicSettings(t *Topic) {
	if t.settings != nil {
		return
	}

	usesDefaults := len(t.Configs) == 0 && !t.Restoring && !t.Internal
	if usesDefaults && i.defaults != nil {
		t.settings = i.defaults
		return
	}
	t.settings = i.local.topicSettings(i, t)
}

// WithConfigs returns a copy of t that has the given overrides and is not part of any image.
func (i *Image) WithConfigs(t *Topic, configs map[string]string) *Topic {
	changed := *t
	changed.Configs, changed.settings = configs, nil
	i.resolveTopicSettings(&changed)
	return &changed
}

// resolveAllSettings recomputes all effective settings after a change of the broker configs, the
// registered settings or the newcomers. Unaffected topics retain their pointer identity.
func (i *Image) resolveAllSettings() {
	// Each step can depend on the results of the earlier steps.
	i.differences = i.compareSettings()
	i.newcomers = i.findNewcomers()
	i.combined = i.combineSettings()
	i.halfCompact = i.doHalfOfMembersCompact()
	i.peerAuthorizer = i.combineAuthorizers()
	i.broker = i.local.brokerSettings(i)
	i.defaults = i.local.topicSettings(i, &Topic{})

	i.cloneTopicMaps()
	for _, t := range i.Topics {
		updated := *t
		updated.settings = nil
		i.resolveTopicSettings(&updated)
		if t.settings == nil || *updated.settings != *t.settings {
			i.putTopic(&updated)
		}
	}
}

// setNodeConfigs replaces the dynamic configs of a node or of DefaultNode.
func (i *Image) setNodeConfigs(node NodeID, configs map[string]string) {
	i.NodeConfigs = maps.Clone(i.NodeConfigs)
	i.NodeConfigs[node] = configs
	if configs == nil {
		delete(i.NodeConfigs, node)
	}

	i.nodeValues = withParsed(i.nodeValues, node, configdef.Broker, configs)

	// The local settings do not depend on the configs of other nodes.
	if node == DefaultNode || node == i.local.Node {
		i.resolveAllSettings()
	}
}
