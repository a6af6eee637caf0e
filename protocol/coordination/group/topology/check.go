package topology

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Topology limits. Every member sends a topology, and it is resolved again after each topic
// metadata change.
const (
	MaxBytes         = 1 << 20 // encoded size
	maxSubtopologies = 1000
	maxTopics        = 10_000
	MaxTasks         = 100_000 // total; every subtopology could consume a very large topic
	// maxIDBytes limits a subtopology ID, which every task list repeats. Kafka Streams uses numeric
	// IDs.
	maxIDBytes = 32
	// Java clients cannot parse a response with a string over 32,767 bytes, which would also break
	// other users' describe requests. A status string can contain several topic names. The limit
	// exceeds the valid topic name length so that, as in Kafka, invalid names are reported in the
	// status.
	maxNameBytes    = 1000
	maxSettingBytes = math.MaxInt16 // topic config name or value
)

// Check validates the structure and size of t.
func Check(t *Topology) *protocol.Error {
	if t.Epoch < 0 || len(t.Subtopologies) == 0 || len(t.Subtopologies) > maxSubtopologies ||
		len(Topics(t)) > maxTopics {
		return protocol.Errorf(kerr.StreamsInvalidTopology,
			"A topology must have a non-negative epoch, 1 to %d subtopologies and at most %d topics.",
			maxSubtopologies, maxTopics)
	}
	if len(Append(nil, t)) > MaxBytes {
		return protocol.Errorf(kerr.StreamsInvalidTopology, "The topology exceeds the maximum size of %d bytes.",
			MaxBytes)
	}
	if err := checkStringLengths(t); err != nil {
		return err
	}

	seenIDs := make(map[string]bool)
	seenSources := make(map[string]bool)
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if len(s.SourceTopicRegex) > 0 {
			return protocol.Errorf(kerr.InvalidRequest, "Regular expressions for source topics are not supported yet.")
		}

		if seenIDs[s.SubtopologyID] {
			return protocol.Errorf(kerr.StreamsInvalidTopology, "Duplicate subtopology ID %s.", s.SubtopologyID)
		}
		seenIDs[s.SubtopologyID] = true
		if len(s.SubtopologyID) > maxIDBytes {
			return protocol.Errorf(kerr.StreamsInvalidTopology, "A subtopology ID must not exceed %d bytes.",
				maxIDBytes)
		}

		for _, name := range Sources(s) {
			if seenSources[name] {
				return protocol.Errorf(kerr.StreamsInvalidTopology, "Topic %s is used as a source more than once.",
					name)
			}
			seenSources[name] = true
		}

		if err := checkTopics(s); err != nil {
			return err
		}
	}
	return nil
}

// checkStringLengths validates the lengths of topic names and configs.
func checkStringLengths(t *Topology) *protocol.Error {
	if slices.ContainsFunc(Topics(t), func(name string) bool { return len(name) > maxNameBytes }) {
		return protocol.Errorf(kerr.StreamsInvalidTopology, "A topic name in a topology must not exceed %d bytes.",
			maxNameBytes)
	}

	for _, s := range t.Subtopologies {
		for _, topic := range slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics) {
			for _, c := range topic.Configs {
				if max(len(c.Key), len(c.Value)) > maxSettingBytes {
					return protocol.Errorf(kerr.StreamsInvalidTopology,
						"A config name or value of topic %s exceeds %d bytes.", topic.Topic, maxSettingBytes)
				}
			}
		}
	}
	return nil
}

// checkTopics validates the internal topics and copartition groups of s.
func checkTopics(s *kmsg.StreamsGroupHeartbeatRequestTopologySubtopology) *protocol.Error {
	for _, c := range s.StateChangelogTopics {
		if c.NumPartitions != 0 {
			return protocol.Errorf(kerr.StreamsInvalidTopology,
				"Changelog topic %s must have an undefined partition count, but it is set to %d.",
				c.Topic, c.NumPartitions)
		}
	}

	for _, r := range s.RepartitionSourceTopics {
		if r.NumPartitions < 0 {
			return protocol.Errorf(kerr.StreamsInvalidTopology, "Repartition topic %s cannot have %d partitions.",
				r.Topic, r.NumPartitions)
		}
	}

	for _, g := range s.CopartitionGroups {
		inRange := indexesInRange(g.SourceTopics, s.SourceTopics) &&
			indexesInRange(g.RepartitionSourceTopics, s.RepartitionSourceTopics)
		if !inRange || len(g.SourceTopicRegex) > 0 {
			return protocol.Errorf(kerr.StreamsInvalidTopology,
				"A copartition group of subtopology %s names topics that the subtopology does not read.",
				s.SubtopologyID)
		}
	}
	return nil
}

// indexesInRange reports whether every index is valid for items.
func indexesInRange[T string | kmsg.TopicInfo](indexes []int16, items []T) bool {
	for _, i := range indexes {
		if i < 0 || int(i) >= len(items) {
			return false
		}
	}
	return true
}
