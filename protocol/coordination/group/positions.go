package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// Positions is like Stats, but marks the topics that the members have left, and also lists the
// assigned partitions without a committed offset. They follow the committed offsets and have offset
// -1, like all partitions of a share group, whose offsets the share coordinators store.
func (c *Coordinator) Positions(topics offsets.TopicLookup, topicName member.TopicNameLookup) []offsets.GroupStats {
	all := c.Stats(topics)
	for i := range all {
		g := &all[i]
		committed := len(g.Offsets)
		added := map[offsets.PartitionOffset]bool{}
		assignedTopics := map[string]bool{}

		c.forEachConsumed(g, topicName, func(assigned bool, topic string, partitions ...int32) {
			assignedTopics[topic] = assignedTopics[topic] || assigned
			_, count := topics(topic)
			for _, index := range partitions {
				if index < 0 || int(index) >= count {
					continue
				}

				p := offsets.PartitionOffset{Topic: topic, Partition: index, Offset: -1}
				_, listed := slices.BinarySearchFunc(g.Offsets[:committed], p, offsets.ComparePartitions)
				if !listed && !added[p] {
					added[p] = true
					g.Offsets = append(g.Offsets, p)
				}
			}
		})

		if g.Members > 0 {
			c.markLeftTopics(g, assignedTopics)
		}
	}
	return all
}

// markLeftTopics sets the Left fields of a group with members. It prefers the subscriptions,
// because a rebalance can revoke all assignments. That of a share group does not.
func (c *Coordinator) markLeftTopics(g *offsets.GroupStats, assignedTopics map[string]bool) {
	isSubscribed := c.IsSubscribed(g.Group)
	for i, p := range g.Offsets {
		g.Offsets[i].Left = !assignedTopics[p.Topic] && (g.Kind == offsets.Share || !isSubscribed(p.Topic))
	}
}

// forEachConsumed visits a group's assigned partitions and a share group's initialized partitions.
// It uses the describe responses, so that it agrees with clients. Partitions may repeat or not
// exist.
func (c *Coordinator) forEachConsumed(
	g *offsets.GroupStats, topicName member.TopicNameLookup,
	visitConsumed func(assigned bool, topic string, partitions ...int32),
) {
	visit := func(topic string, partitions ...int32) { visitConsumed(true, topic, partitions...) }

	switch {
	case g.Kind == offsets.Share:
		initialized, _ := c.Share.InitializedTopics(g.Group)
		for _, t := range initialized {
			visitConsumed(false, topicName(t.ID), t.Partitions...)
		}
		for _, m := range c.Share.Describe(g.Group, topicName).Members {
			for _, t := range m.Assignment.TopicPartitions {
				visit(t.Topic, t.Partitions...)
			}
		}
	case g.Kind == offsets.Streams:
		d := c.Streams.Describe(g.Group)
		for i := range d.Members {
			topology.ForEachAssignedSource(&d, &d.Members[i], visit)
		}
	case g.Kind == offsets.Consumer:
		for _, m := range c.Consumer.Describe(g.Group, topicName).Members {
			for _, t := range m.Assignment.TopicPartitions {
				visit(t.Topic, t.Partitions...)
			}
		}
	case g.ProtocolType == classic.ConsumerType:
		for _, m := range c.Classic.Describe(g.Group, 0).Members {
			var assignment kmsg.ConsumerMemberAssignment
			if assignment.ReadFrom(m.MemberAssignment) != nil {
				continue
			}
			for _, t := range assignment.Topics {
				visit(t.Topic, t.Partitions...)
			}
		}
	}
}
