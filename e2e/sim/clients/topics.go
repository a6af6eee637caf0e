package clients

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicPlan is a topic of a world that is there from the beginning and stays.
type TopicPlan struct {
	Name       string
	Partitions int32
	Configs    map[string]string
	Compacted  bool // keeps the last record of a key
	Apart      bool // one client alone writes to it, and its records are not looked at one by one
	// Retention is how long its records are kept, 0 for ever.
	Retention time.Duration
}

// MainTopic is in every world.
const (
	MainTopic      = "main"
	MainPartitions = 2
)

var mainPlan = TopicPlan{Name: MainTopic, Partitions: MainPartitions}

// Topics are those of this world.
func (w *Load) Topics() []TopicPlan { return append([]TopicPlan{mainPlan}, w.plans...) }

// compacts reports whether a topic keeps the last record of a key only.
func (w *Load) compacts(topic string) bool {
	for _, t := range w.plans {
		if t.Name == topic {
			return t.Compacted
		}
	}
	return false
}

// aPartition is one of the main topic, or of another one that keeps all records for some time.
func (w *Load) aPartition() Partition {
	return w.OneOf(func(t TopicPlan) bool { return !t.Compacted && !t.Apart })
}

// aCompacted is a partition of a compacted topic.
func (w *Load) aCompacted() Partition {
	return w.OneOf(func(t TopicPlan) bool { return t.Compacted })
}

// aMain is a partition of the main topic.
func (w *Load) aMain() Partition { return Partition{MainTopic, int32(w.RandIntN(MainPartitions))} }

// anyPartition is one of all.
func (w *Load) anyPartition() Partition {
	return w.OneOf(func(t TopicPlan) bool { return !t.Apart })
}

func (w *Load) OneOf(wanted func(TopicPlan) bool) Partition {
	all := w.Partitions(wanted)
	return all[w.RandIntN(len(all))]
}

// Partitions are those of the world's topics that all the conditions hold for.
func (w *Load) Partitions(wanted ...func(TopicPlan) bool) (all []Partition) {
	for _, t := range w.Topics() {
		if slices.ContainsFunc(wanted, func(f func(TopicPlan) bool) bool { return !f(t) }) {
			continue
		}
		for n := range t.Partitions {
			all = append(all, Partition{t.Name, n})
		}
	}
	return all
}

// Begin creates the topics, once the cluster serves.
func (w *Load) Begin(c *Client) {
	for !w.Stopping {
		r := kmsg.NewPtrCreateTopicsRequest()
		r.Version, r.TimeoutMillis = 7, 5000
		for _, plan := range w.Topics() {
			r.Topics = append(r.Topics, w.requestOf(plan))
		}
		c.Request(c.RandomNode(), r)
		if c.RefreshMetadata() && w.allThere(c) {
			w.TopicsCreated = true
			w.Tracef(w.Clients, "the topics are there")
			return
		}
		c.SleepUpTo(300 * time.Millisecond)
	}
}

func (w *Load) allThere(c *Client) bool {
	for _, plan := range w.Topics() {
		if c.TopicIDs[plan.Name] == [16]byte{} {
			return false
		}
	}
	return true
}

// requestOf is a plan as CreateTopics has it.
func (w *Load) requestOf(plan TopicPlan) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = plan.Name, plan.Partitions, int16(w.Replicas)
	for _, name := range SortedKeys(plan.Configs) {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = name, kmsg.StringPtr(plan.Configs[name])
		t.Configs = append(t.Configs, c)
	}
	return t
}
