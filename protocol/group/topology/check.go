package topology

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// What an application may ask for. Every member sends its topology, which is held against the
// topics whenever some have changed.
const (
	MaxBytes         = 1 << 20 // as it is kept
	maxSubtopologies = 1000
	maxTopics        = 10_000
	MaxTasks         = 100_000 // of all subtopologies; each may read the largest topic there is
	// of a subtopology's id, which all that is said of tasks repeats; it is a number in Kafka Streams
	maxIDBytes = 32
	// Java's clients read no string of more than 32,767 bytes, nor an answer that has one, and those
	// that describe groups are other people's. A status names several topics; one whose name is only
	// too long to be made is told of there, as by Kafka.
	maxNameBytes    = 1000
	maxSettingBytes = math.MaxInt16 // of its name, and of its value
)

// Check tells why a topology cannot be one, nil if it can.
func Check(t *Topology) *protocol.Error {
	if t.Epoch < 0 || len(t.Subtopologies) == 0 || len(t.Subtopologies) > maxSubtopologies || len(Topics(t)) > maxTopics {
		return protocol.Errorf(kerr.StreamsInvalidTopology, "A topology has an epoch from 0, 1 to %d subtopologies and at most %d topics.", maxSubtopologies, maxTopics)
	}
	if len(Append(nil, t)) > MaxBytes {
		return protocol.Errorf(kerr.StreamsInvalidTopology, "A topology has at most %d bytes.", MaxBytes)
	}
	if err := checkWords(t); err != nil {
		return err
	}
	ids, read := make(map[string]bool), make(map[string]bool)
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if len(s.SourceTopicRegex) > 0 {
			return protocol.Errorf(kerr.InvalidRequest, "Regular expressions for source topics are not supported yet.")
		}
		if ids[s.SubtopologyID] {
			return protocol.Errorf(kerr.StreamsInvalidTopology, "Subtopology %s is there twice.", s.SubtopologyID)
		}
		if ids[s.SubtopologyID] = true; len(s.SubtopologyID) > maxIDBytes {
			return protocol.Errorf(kerr.StreamsInvalidTopology, "The id of a subtopology has at most %d bytes.", maxIDBytes)
		}
		for _, name := range Sources(s) {
			if read[name] {
				return protocol.Errorf(kerr.StreamsInvalidTopology, "Topic %s is read twice.", name)
			}
			read[name] = true
		}
		if err := checkTopics(s); err != nil {
			return err
		}
	}
	return nil
}

// checkWords looks at how long the names and settings of topics are.
func checkWords(t *Topology) *protocol.Error {
	if slices.ContainsFunc(Topics(t), func(name string) bool { return len(name) > maxNameBytes }) {
		return protocol.Errorf(kerr.StreamsInvalidTopology, "The name of a topic in a topology has at most %d bytes.", maxNameBytes)
	}
	for _, s := range t.Subtopologies {
		for _, topic := range slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics) {
			for _, c := range topic.Configs {
				if max(len(c.Key), len(c.Value)) > maxSettingBytes {
					return protocol.Errorf(kerr.StreamsInvalidTopology, "A setting of topic %s has more than %d bytes.", topic.Topic, maxSettingBytes)
				}
			}
		}
	}
	return nil
}

// checkTopics looks at the topics of one subtopology.
func checkTopics(s *kmsg.StreamsGroupHeartbeatRequestTopologySubtopology) *protocol.Error {
	for _, c := range s.StateChangelogTopics {
		if c.NumPartitions != 0 {
			return protocol.Errorf(kerr.StreamsInvalidTopology, "Changelog topic %s must have an undefined partition count, but it is set to %d.", c.Topic, c.NumPartitions)
		}
	}
	for _, r := range s.RepartitionSourceTopics {
		if r.NumPartitions < 0 {
			return protocol.Errorf(kerr.StreamsInvalidTopology, "Repartition topic %s cannot have %d partitions.", r.Topic, r.NumPartitions)
		}
	}
	for _, g := range s.CopartitionGroups {
		if !within(g.SourceTopics, s.SourceTopics) || !within(g.RepartitionSourceTopics, s.RepartitionSourceTopics) || len(g.SourceTopicRegex) > 0 {
			return protocol.Errorf(kerr.StreamsInvalidTopology, "A copartition group of subtopology %s names topics that the subtopology does not read.", s.SubtopologyID)
		}
	}
	return nil
}

// within reports whether all places are those of something.
func within[T string | kmsg.TopicInfo](places []int16, of []T) bool {
	for _, at := range places {
		if at < 0 || int(at) >= len(of) {
			return false
		}
	}
	return true
}
