package metadata

import (
	"maps"
	"time"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/partition"
)

// TopicSettings are the settings of a topic as they count on one node, read once: the topic's own,
// else the broker's that are its defaults. They are never changed.
type TopicSettings struct {
	MaxMessageBytes int
	MinInSync       int
	AppendTime      bool  // records get the leader's time, not the producer's
	BeforeMS        int64 // how far a record's time may lie behind the leader's
	AfterMS         int64 // and ahead of it
	Codec           int8  // of the batches that are stored, by its number; -1: the producer's
	DeadLetters     bool  // share groups may write dead-letter records to the topic
	Policy          partition.Policy
}

// BrokerSettings are settings of a node that are read with every request.
type BrokerSettings struct {
	FetchMaxBytes int
	RackAware     bool // consumers are sent to replicas in their rack
}

// settingsOf builds TopicSettings from a topic's effective values.
func settingsOf(value func(name string) configdef.Value) *TopicSettings {
	return &TopicSettings{
		MaxMessageBytes: int(min(value("max.message.bytes").Int(), partition.MaxBatchBytes)),
		MinInSync:       int(value("min.insync.replicas").Int()),
		AppendTime:      value("message.timestamp.type").Text() == "LogAppendTime",
		BeforeMS:        value("message.timestamp.before.max.ms").Int(),
		AfterMS:         value("message.timestamp.after.max.ms").Int(),
		Codec:           codecNumber(value("compression.type").Text()),
		DeadLetters:     value("errors.deadletterqueue.group.enable").Bool(),
		Policy:          partition.PolicyOf(value),
	}
}

// codecNumber returns the codec of compression.type, -1 to keep the producer's.
func codecNumber(name string) int8 {
	for number, codec := range [...]string{"uncompressed", "gzip", "snappy", "lz4", "zstd"} {
		if name == codec {
			return int8(number)
		}
	}
	return -1
}

// Settings returns the topic's settings as they count on the node whose image it is of; for a topic
// of no image its own and Kafka's defaults.
func (t *Topic) Settings() *TopicSettings {
	if t.settings != nil {
		return t.settings
	}
	return Local{Node: DefaultNode}.settings(&Image{}, t)
}

// Broker returns settings of the node whose image it is.
func (i *Image) Broker() *BrokerSettings {
	if i.broker != nil {
		return i.broker
	}
	return i.local.broker(i)
}

// Local is what decides which settings count on a node, besides the metadata.
type Local struct {
	Node   NodeID
	Static configdef.Values // broker settings that the node was started with
}

// Set returns what somebody has set a broker setting to: for the node alone, for the whole cluster,
// or where the node was started.
func (l Local) Set(i *Image, name string) (configdef.Value, bool) {
	for _, node := range [...]NodeID{l.Node, DefaultNode} {
		if v, ok := i.nodeValues.get(node, configdef.Broker, i.NodeConfigs)[name]; ok {
			return v, true
		}
	}
	v, ok := l.Static[name]
	return v, ok
}

// Setting returns the value of a broker setting that counts.
func (l Local) Setting(i *Image, name string) configdef.Value {
	if v, ok := l.Set(i, name); ok {
		return v
	}
	return configdef.Broker(name).DefaultValue()
}

// TopicSetting returns the value of a topic's setting that counts: the topic's own, else that of
// the broker setting which is its default.
func (l Local) TopicSetting(i *Image, t *Topic, name string) configdef.Value {
	c := configdef.Topic(name)
	if v, own := c.Stored(t.Configs); own {
		return v
	}
	if c.Broker == "" {
		return c.DefaultValue()
	}
	if _, set := l.Set(i, c.Broker); !set {
		return l.older(i, c)
	}
	return l.Setting(i, c.Broker)
}

// older are Kafka's older ways to say a time that brokers have in ms, the one that wins first.
var older = map[string][]struct {
	name string
	unit time.Duration
}{
	"log.retention.ms": {{"log.retention.minutes", time.Minute}, {"log.retention.hours", time.Hour}},
	"log.roll.ms":      {{"log.roll.hours", time.Hour}},
}

// older returns a topic's setting that the node has not been told by its name.
func (l Local) older(i *Image, c *configdef.Setting) configdef.Value {
	for _, o := range older[c.Broker] {
		if v, set := l.Set(i, o.name); set {
			return c.IntValue(max(v.Int()*o.unit.Milliseconds(), -1))
		}
	}
	return l.Setting(i, c.Broker)
}

func (l Local) settings(i *Image, t *Topic) *TopicSettings {
	return settingsOf(func(name string) configdef.Value { return l.TopicSetting(i, t, name) })
}

func (l Local) broker(i *Image) *BrokerSettings {
	return &BrokerSettings{
		FetchMaxBytes: int(l.Setting(i, "fetch.max.bytes").Int()),
		RackAware:     l.Setting(i, "replica.selector.class").Text() != "",
	}
}

// resolve gives a topic its settings, unless it has them. Topics without settings of their own
// share them.
func (i *Image) resolve(t *Topic) {
	switch {
	case t.settings != nil:
	case len(t.Configs) == 0 && i.defaults != nil:
		t.settings = i.defaults
	default:
		t.settings = i.local.settings(i, t)
	}
}

// resolveAll reads all settings anew, after those of the node have changed. Topics for which
// nothing changes stay what they are.
func (i *Image) resolveAll() {
	i.broker, i.defaults = i.local.broker(i), i.local.settings(i, &Topic{})
	i.Topics, i.ByID = maps.Clone(i.Topics), maps.Clone(i.ByID)
	for _, t := range i.Topics {
		again := *t
		again.settings = nil
		i.resolve(&again)
		if t.settings == nil || *again.settings != *t.settings {
			i.Topics[t.Name], i.ByID[t.ID] = &again, &again
		}
	}
}

// setNodeConfigs replaces what is set for a node, or for all.
func (i *Image) setNodeConfigs(node NodeID, configs map[string]string) {
	i.NodeConfigs = maps.Clone(i.NodeConfigs)
	if i.NodeConfigs[node] = configs; configs == nil {
		delete(i.NodeConfigs, node)
	}
	i.nodeValues = i.nodeValues.with(node, configdef.Broker, configs)
	if node == DefaultNode || node == i.local.Node {
		i.resolveAll()
	}
}
