package offsets

import (
	"cmp"
	"maps"
	"slices"
)

// GroupStats describes a group for monitoring.
type GroupStats struct {
	Group string `json:"Group"`
	Kind  string `json:"Kind"` // Kafka group type name
	Summary
	Offsets []PartitionOffset `json:"Offsets"` // sorted by topic and partition
}

// PartitionOffset is the committed offset of a topic partition.
type PartitionOffset struct {
	Topic     string `json:"Topic"`
	Partition int32  `json:"Partition"`
	Offset    int64  `json:"Offset"`
	// Skipped reports that Skip wrote Offset, and that no consumer has committed a later offset.
	Skipped bool `json:"Skipped,omitzero"`
	// Left reports that the group has members, none of which consumes the topic. Only Positions sets
	// it.
	Left bool `json:"-"`
}

// ComparePartitions orders offsets by topic and partition.
func ComparePartitions(a, b PartitionOffset) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Stats returns the status of every group, sorted by ID. It omits corrupt offsets and offsets of
// deleted topics.
func (mgr *Manager) Stats(topics TopicLookup) []GroupStats {
	all := make([]GroupStats, 0, len(mgr.groups))
	for _, name := range slices.Sorted(maps.Keys(mgr.groups)) {
		g := mgr.groups[name]
		s := GroupStats{Group: name, Kind: g.membership.Type(), Summary: g.membership.Summary()}

		s.Offsets = slices.Grow(s.Offsets, len(g.offsets))
		for k, o := range g.offsets.all() {
			if id, n := topics(k.topic); n > 0 && o.matchesTopicID(id) && !o.corrupt {
				s.Offsets = append(s.Offsets, PartitionOffset{Topic: k.topic, Partition: k.partition, Offset: o.offset})
			}
		}
		slices.SortFunc(s.Offsets, ComparePartitions)

		all = append(all, s)
	}
	return all
}

// IsSubscribed returns a predicate for the topics to which a group's members subscribe. It accepts
// all topics if the subscriptions are unknown.
func (mgr *Manager) IsSubscribed(group string) func(topic string) bool {
	if g := mgr.groups[group]; g != nil {
		if subscribes, err := g.membership.SubscriptionFilter(); err == nil {
			return subscribes
		}
	}
	return func(string) bool { return true }
}
