// Package topology says what a Kafka Streams application asks of topics (KIP-1071). The application
// is divided into subtopologies, each of which is done in as many tasks as its largest topic has
// partitions. They read source topics, which are their users', and internal ones, which are made
// for them: repartition topics lie between two subtopologies, changelogs hold what one remembers.
//
// Plan holds a topology against the topics that are there: how many tasks there are, and which
// internal topics are missing. Append and Read are its record in __consumer_offsets, which also
// keeps its Description.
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

// CopartitionGroup names topics of a subtopology that have the same number of partitions, by their
// places in its lists.
type CopartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup

// Sources are the topics that a subtopology reads, in its order: its users' and internal ones.
func Sources(s *Subtopology) []string {
	all := append([]string(nil), s.SourceTopics...)
	for _, t := range s.RepartitionSourceTopics {
		all = append(all, t.Topic)
	}
	return all
}

// Topics are all topics that a topology names, some perhaps more than once.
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

// Readers tells which subtopology reads a topic: none is read by two.
func Readers(t *Topology) map[string]string {
	all := make(map[string]string)
	for i := range t.Subtopologies {
		for _, name := range Sources(&t.Subtopologies[i]) {
			all[name] = t.Subtopologies[i].SubtopologyID
		}
	}
	return all
}

// InOrder returns a topology with its subtopologies in order of id, as Kafka's records have it.
func InOrder(t *Topology) *Topology {
	sorted := *t
	sorted.Subtopologies = slices.SortedFunc(slices.Values(t.Subtopologies), func(a, b Subtopology) int { return cmp.Compare(a.SubtopologyID, b.SubtopologyID) })
	return &sorted
}

// Size is about what a topology takes in memory.
func Size(t *Topology) int64 {
	size := 4 * len(Append(nil, t))
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		size += 80 * len(s.CopartitionGroups) // which may be three empty lists
		for _, topic := range slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics) {
			size += 40 * len(topic.Configs)
		}
	}
	return int64(size)
}
