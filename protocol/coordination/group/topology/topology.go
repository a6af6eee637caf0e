// Package topology validates and resolves Kafka Streams topologies (KIP-1071). Each subtopology
// runs one task per partition of its largest source. Users create source topics, and the broker
// creates internal topics: repartition topics, which connect subtopologies, and changelogs, which
// back state stores.
//
// Plan computes task counts and missing internal topics. Append and Read encode and decode the
// __consumer_offsets record, which also stores the Description.
package topology

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Topology is an application's topology, as its members send it.
type Topology = kmsg.StreamsGroupHeartbeatRequestTopology

// Subtopology is one part of a topology.
type Subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology

// CopartitionGroup lists, by index, the topics of a subtopology that must have equal partition
// counts.
type CopartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup

// Sources returns the source topics of s, followed by its repartition source topics.
func Sources(s *Subtopology) []string {
	all := append([]string(nil), s.SourceTopics...)
	for _, t := range s.RepartitionSourceTopics {
		all = append(all, t.Topic)
	}
	return all
}

// Topics returns all topic names in t, possibly with duplicates.
func Topics(t *Topology) (all []string) {
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		all = append(append(all, Sources(s)...), s.RepartitionSinkTopics...)
		for _, c := range s.StateChangelogTopics {
			all = append(all, c.Topic)
		}
	}
	return all
}

// SubtopologyBySource maps each source topic to the ID of the single subtopology that consumes it.
func SubtopologyBySource(t *Topology) map[string]string {
	all := make(map[string]string)
	for i := range t.Subtopologies {
		for _, name := range Sources(&t.Subtopologies[i]) {
			all[name] = t.Subtopologies[i].SubtopologyID
		}
	}
	return all
}

// Sorted returns a copy of t with its subtopologies sorted by ID, as in Kafka's records.
func Sorted(t *Topology) *Topology {
	sorted := *t
	sorted.Subtopologies = slices.SortedFunc(slices.Values(t.Subtopologies), func(a, b Subtopology) int {
		return cmp.Compare(a.SubtopologyID, b.SubtopologyID)
	})
	return &sorted
}

// Size returns the estimated memory usage of t in bytes.
func Size(t *Topology) int64 {
	size := 4 * len(Append(nil, t))
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		size += 80 * len(s.CopartitionGroups) // small when encoded, but three slices in memory
		for _, topic := range slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics) {
			size += 40 * len(topic.Configs)
		}
	}
	return int64(size)
}
