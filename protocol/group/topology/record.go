package topology

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// descriptionTag is the tag of a topology's record that has its description. Kafka, which leaves
// descriptions to a plugin, counts its tags from 0 and passes over those that it does not know; so
// do earlier builds.
const descriptionTag = 10_000

// Append appends a topology by Kafka's schema StreamsGroupTopologyValue.
func Append(b []byte, t *Topology) []byte { return AppendDescribed(b, t, nil) }

// AppendDescribed is Append with a description, unless that is nil.
func AppendDescribed(b []byte, t *Topology, d *Description) []byte {
	b = appendAll(kbin.AppendInt32(b, t.Epoch), t.Subtopologies, func(b []byte, s Subtopology) []byte {
		b = appendStrings(appendStrings(kbin.AppendCompactString(b, s.SubtopologyID), s.SourceTopics), s.SourceTopicRegex)
		b = appendStrings(appendAll(b, s.StateChangelogTopics, appendTopic), s.RepartitionSinkTopics)
		return appendAll(appendAll(b, s.RepartitionSourceTopics, appendTopic), s.CopartitionGroups, func(b []byte, g CopartitionGroup) []byte {
			return appendPlaces(appendPlaces(appendPlaces(b, g.SourceTopics), g.SourceTopicRegex), g.RepartitionSourceTopics)
		})
	})
	if d == nil {
		return noTags(b)
	}
	tag := AppendDescription(nil, d)
	b = kbin.AppendUvarint(kbin.AppendUvarint(b, 1), descriptionTag)
	return append(kbin.AppendUvarint(b, uint32(len(tag))), tag...)
}

// Read reads what AppendDescribed appended. Whether it could is for the reader to say; a
// description that cannot be read is none, and is asked for again.
func Read(b *kbin.Reader) (t *Topology, d *Description) {
	t = &Topology{Epoch: b.Int32()}
	t.Subtopologies = readAll(b, func(b *kbin.Reader) (s Subtopology) {
		s.SubtopologyID, s.SourceTopics, s.SourceTopicRegex = b.CompactString(), readStrings(b), readStrings(b)
		s.StateChangelogTopics, s.RepartitionSinkTopics = readAll(b, readTopic), readStrings(b)
		s.RepartitionSourceTopics = readAll(b, readTopic)
		s.CopartitionGroups = readAll(b, func(b *kbin.Reader) (g CopartitionGroup) {
			g.SourceTopics, g.SourceTopicRegex, g.RepartitionSourceTopics = readPlaces(b), readPlaces(b), readPlaces(b)
			return g
		})
		return s
	})
	for n := b.Uvarint(); n > 0 && b.Ok(); n-- {
		tag, size := b.Uvarint(), b.Uvarint()
		in := kbin.Reader{Src: b.Span(int(min(size, uint32(len(b.Src)+1))))}
		if tag != descriptionTag {
			continue
		}
		if read := readDescription(&in); in.Ok() {
			d = read
		}
	}
	return t, d
}

func appendTopic(b []byte, t kmsg.TopicInfo) []byte {
	b = kbin.AppendInt16(kbin.AppendInt32(kbin.AppendCompactString(b, t.Topic), t.NumPartitions), t.ReplicationFactor)
	return appendAll(b, t.Configs, func(b []byte, c kmsg.TopicInfoConfig) []byte {
		return kbin.AppendCompactString(kbin.AppendCompactString(b, c.Key), c.Value)
	})
}

func readTopic(b *kbin.Reader) (t kmsg.TopicInfo) {
	t.Topic, t.NumPartitions, t.ReplicationFactor = b.CompactString(), b.Int32(), b.Int16()
	t.Configs = readAll(b, func(b *kbin.Reader) (c kmsg.TopicInfoConfig) {
		c.Key, c.Value = b.CompactString(), b.CompactString()
		return c
	})
	return t
}

func noTags(b []byte) []byte { return kbin.AppendUvarint(b, 0) }

// appendAll appends a list of structs, each with its tags: none.
func appendAll[T any](b []byte, all []T, one func([]byte, T) []byte) []byte {
	return coordination.AppendList(b, all, func(b []byte, v T) []byte { return noTags(one(b, v)) })
}

func readAll[T any](b *kbin.Reader, one func(*kbin.Reader) T) []T {
	return coordination.ReadList(b, func(b *kbin.Reader) T {
		v := one(b)
		kmsg.SkipTags(b)
		return v
	})
}

func appendStrings(b []byte, all []string) []byte {
	return coordination.AppendList(b, all, kbin.AppendCompactString)
}

func readStrings(b *kbin.Reader) []string {
	return coordination.ReadList(b, (*kbin.Reader).CompactString)
}

func appendPlaces(b []byte, all []int16) []byte {
	return coordination.AppendList(b, all, kbin.AppendInt16)
}

func readPlaces(b *kbin.Reader) []int16 { return coordination.ReadList(b, (*kbin.Reader).Int16) }
