package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// Positions is like Stats, but also lists the partitions that a group consumes without a committed
// offset. They follow the committed offsets and have offset -1. This applies to all partitions of a
// share group, because the share coordinators store its offsets.
func (c *Coordinator) Positions(topics offsets.TopicLookup, topicName member.TopicNameLookup) []offsets.GroupStats {
	all := c.Stats(topics)
	for i := range all {
		g := &all[i]
		committed := g.Offsets
		added := map[offsets.PartitionOffset]bool{}

		c.forEachConsumed(g, topicName, func(topic string, partitions ...int32) {
			_, count := topics(topic)
			for _, index := range partitions {
				p := offsets.PartitionOffset{Topic: topic, Partition: index, Offset: -1}
				_, isCommitted := slices.BinarySearchFunc(committed, p, offsets.ComparePartitions)
				exists := index >= 0 && int(index) < count
				if exists && !isCommitted && !added[p] {
					added[p] = true
					g.Offsets = append(g.Offsets, p)
				}
			}
		})
	}
	return all
}

// forEachConsumed visits a group's assigned partitions, or a share group's initialized partitions. It
// uses the describe responses, so that it agrees with clients. Partitions may repeat or not exist.
func (c *Coordinator) forEachConsumed(
	g *offsets.GroupStats, topicName member.TopicNameLookup, visit func(topic string, partitions ...int32),
) {
	switch {
	case g.Kind == offsets.Share:
		initialized, _ := c.Share.InitializedTopics(g.Group)
		for _, t := range initialized {
			visit(topicName(t.ID), t.Partitions...)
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
