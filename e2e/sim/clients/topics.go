package clients

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicPlan describes a topic that exists for the entire run.
type TopicPlan struct {
	Name       string
	Partitions int32
	Configs    map[string]string
	Compacted  bool // cleanup.policy=compact
	Dedicated  bool // used by one workload and excluded from the general history check
	// Retention is the record retention time; 0 is unlimited.
	Retention time.Duration
}

// The main topic exists in every scenario.
const (
	MainTopic      = "main"
	MainPartitions = 2
)

var mainPlan = TopicPlan{Name: MainTopic, Partitions: MainPartitions}

// Topics returns all planned topics, including the main topic.
func (ld *Load) Topics() []TopicPlan { return append([]TopicPlan{mainPlan}, ld.plans...) }

// isCompacted reports whether a topic uses log compaction.
func (ld *Load) isCompacted(topic string) bool {
	for _, t := range ld.plans {
		if t.Name == topic {
			return t.Compacted
		}
	}
	return false
}

// randomUncompactedPartition selects a partition that is neither compacted nor dedicated.
func (ld *Load) randomUncompactedPartition() Partition {
	return ld.RandomPartition(func(t TopicPlan) bool { return !t.Compacted && !t.Dedicated })
}

// randomCompactedPartition selects a partition of a compacted topic.
func (ld *Load) randomCompactedPartition() Partition {
	return ld.RandomPartition(func(t TopicPlan) bool { return t.Compacted })
}

// randomMainPartition selects a partition of the main topic.
func (ld *Load) randomMainPartition() Partition {
	return Partition{Topic: MainTopic, Number: int32(ld.RandIntN(MainPartitions))}
}

// randomSharedPartition selects a partition of any non-dedicated topic.
func (ld *Load) randomSharedPartition() Partition {
	return ld.RandomPartition(func(t TopicPlan) bool { return !t.Dedicated })
}

func (ld *Load) RandomPartition(filter func(TopicPlan) bool) Partition {
	all := ld.Partitions(filter)
	return all[ld.RandIntN(len(all))]
}

// Partitions returns the partitions of the topics that match every filter.
func (ld *Load) Partitions(filter ...func(TopicPlan) bool) (all []Partition) {
	for _, t := range ld.Topics() {
		if slices.ContainsFunc(filter, func(f func(TopicPlan) bool) bool { return !f(t) }) {
			continue
		}
		for n := range t.Partitions {
			all = append(all, Partition{Topic: t.Name, Number: n})
		}
	}
	return all
}

// CreateTopics creates the planned topics, retrying until they exist.
func (ld *Load) CreateTopics(c *Client) {
	for !ld.Stopping {
		r := kmsg.NewPtrCreateTopicsRequest()
		r.Version = 7
		r.TimeoutMillis = 5000
		for _, plan := range ld.Topics() {
			r.Topics = append(r.Topics, ld.newTopicRequest(plan))
		}

		c.Request(c.RandomNode(), r)
		if c.RefreshMetadata() && ld.allTopicsExist(c) {
			ld.TopicsCreated = true
			ld.Tracef(ld.Clients, "topics created")
			return
		}

		c.SleepUpTo(300 * time.Millisecond)
	}
}

func (ld *Load) allTopicsExist(c *Client) bool {
	for _, plan := range ld.Topics() {
		if c.TopicIDs[plan.Name] == [16]byte{} {
			return false
		}
	}
	return true
}

// newTopicRequest converts a plan to a CreateTopics entry.
func (ld *Load) newTopicRequest(plan TopicPlan) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = plan.Name
	t.NumPartitions = plan.Partitions
	t.ReplicationFactor = int16(ld.Replicas)

	configs := make(map[string]string)
	if !plan.Compacted {
		maps.Copy(configs, ld.TopicDefaults)
	}
	maps.Copy(configs, plan.Configs)

	for _, name := range SortedKeys(configs) {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name = name
		c.Value = kmsg.StringPtr(configs[name])
		t.Configs = append(t.Configs, c)
	}
	return t
}
