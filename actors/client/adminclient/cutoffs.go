package adminclient

import (
	"context"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Cutoffs holds the first offset that a change retains, by topic and partition. It omits the
// partitions that lose no records. A nil value stands for the deletion of the topics.
type Cutoffs map[string]map[int32]int64

// TrimCutoffs returns the cutoffs of a planned trim.
func TrimCutoffs(plan []Target) Cutoffs {
	cutoffs := Cutoffs{}
	for _, t := range plan {
		if t.Offset > t.Start {
			cutoffs.add(t.Topic, t.Partition, t.Offset)
		}
	}
	return cutoffs
}

// CleanupCutoffs returns the cutoffs of changes after CountCleanup. If a count is incomplete, the
// change affects all groups of its topic.
func CleanupCutoffs(all ...*TopicChange) Cutoffs {
	cutoffs := Cutoffs{}
	for _, c := range all {
		if c.Plan.State == "" || c.counted < c.Plan.Partitions {
			cutoffs.add(c.Topic, 0, math.MaxInt64)
		} else if len(c.cutoffs) > 0 {
			cutoffs[c.Topic] = c.cutoffs
		}
	}
	return cutoffs
}

// DefaultCutoffs returns the cutoffs of changes of broker settings. Their records cannot be
// counted, so they affect all groups of each topic that inherits a changed default, or cannot be
// described.
func (cl Client) DefaultCutoffs(ctx context.Context, changes []kadm.AlterConfig) (Cutoffs, error) {
	topics, err := cl.ListTopics(ctx)
	if err != nil || len(topics) == 0 {
		return Cutoffs{}, err
	}
	resources, err := cl.DescribeTopicConfigs(ctx, topics.Names()...)
	if err != nil {
		return Cutoffs{}, err
	}

	inheritsChange := func(c kadm.Config) bool {
		s := configdef.Topic(c.Key)
		isDefault := func(change kadm.AlterConfig) bool { return change.Name == s.Broker }
		return s != nil && s.Loss != configdef.NoLoss && c.Source != kmsg.ConfigSourceDynamicTopicConfig &&
			slices.ContainsFunc(changes, isDefault)
	}

	cutoffs := Cutoffs{}
	for _, r := range resources {
		if r.Err != nil || slices.ContainsFunc(r.Configs, inheritsChange) {
			cutoffs.add(r.Name, 0, math.MaxInt64)
		}
	}
	return cutoffs, nil
}

func (c Cutoffs) add(topic string, partition int32, offset int64) {
	if c[topic] == nil {
		c[topic] = map[int32]int64{}
	}
	c[topic][partition] = offset
}

// Affects reports whether the change deletes records of topic that g has not committed. The caller
// must have loaded the group's offsets, and must check that the group uses the topic.
func (c Cutoffs) Affects(g *Group, topic string) bool {
	for partition, cutoff := range c[topic] {
		if o, ok := g.Committed.Lookup(topic, partition); !ok || o.Err != nil || o.At < cutoff {
			return true
		}
	}
	return c == nil
}
