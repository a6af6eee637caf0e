package member

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Partition is one partition of a topic by its id: a topic that was made anew has others.
type Partition struct {
	Topic [16]byte
	Index int32
}

func (p Partition) compare(q Partition) int {
	return cmp.Or(bytes.Compare(p.Topic[:], q.Topic[:]), cmp.Compare(p.Index, q.Index))
}

// Partitions is a set of them as records have it: topics in order of id, each with its partitions
// in order. It is shared, and never changed.
type Partitions []TopicPartitions

// TopicPartitions are partitions of one topic, in order.
type TopicPartitions struct {
	Topic   [16]byte
	Indexes []int32
	// Epochs are those of the assignment that gave each of them to its owner (KIP-1251); nil where
	// that is not of interest.
	Epochs []int32
}

// SetOf makes a set of partitions, with an epoch for each if epochs are given.
func SetOf(all []Partition, epoch func(Partition) int32) (s Partitions) {
	slices.SortFunc(all, Partition.compare)
	for _, p := range slices.Compact(all) {
		if n := len(s); n == 0 || s[n-1].Topic != p.Topic {
			s = append(s, TopicPartitions{Topic: p.Topic})
		}
		last := &s[len(s)-1]
		last.Indexes = append(last.Indexes, p.Index)
		if epoch != nil {
			last.Epochs = append(last.Epochs, epoch(p))
		}
	}
	return s
}

// All returns the partitions in order.
func (s Partitions) All() (all []Partition) {
	for _, t := range s {
		for _, i := range t.Indexes {
			all = append(all, Partition{t.Topic, i})
		}
	}
	return all
}

// Epoch returns the epoch in which a partition was given to its owner, 0 if it is not known; ok is
// false if the partition is not in the set.
func (s Partitions) Epoch(p Partition) (epoch int32, ok bool) {
	at, ok := slices.BinarySearchFunc(s, p.Topic, func(t TopicPartitions, id [16]byte) int { return bytes.Compare(t.Topic[:], id[:]) })
	if !ok {
		return 0, false
	}
	i, ok := slices.BinarySearch(s[at].Indexes, p.Index)
	if ok && i < len(s[at].Epochs) {
		epoch = s[at].Epochs[i]
	}
	return epoch, ok
}

// Has reports whether a partition is in the set.
func (s Partitions) Has(p Partition) bool {
	_, ok := s.Epoch(p)
	return ok
}

// Divide returns the partitions that are in another set, and those that are not.
func (s Partitions) Divide(other Partitions) (in, out []Partition) {
	for _, p := range s.All() {
		if other.Has(p) {
			in = append(in, p)
		} else {
			out = append(out, p)
		}
	}
	return in, out
}

// Equal reports whether the partitions are the same, whenever they were given.
func (s Partitions) Equal(other Partitions) bool {
	return slices.EqualFunc(s, other, func(a, b TopicPartitions) bool {
		return a.Topic == b.Topic && slices.Equal(a.Indexes, b.Indexes)
	})
}

// Size is about what it takes in memory.
func (s Partitions) Size() (n int64) {
	for _, t := range s {
		n += 64 + 8*int64(len(t.Indexes))
	}
	return n
}

// AppendTo appends the set as Kafka's records have it.
func (s Partitions) AppendTo(b []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(s))
	for _, t := range s {
		b = AppendNumbers(kbin.AppendUuid(b, t.Topic), t.Indexes)
		var epochs []byte
		if t.Epochs != nil {
			epochs = AppendNumbers(nil, t.Epochs)
		}
		b = Tagged(b, epochs)
	}
	return b
}

// ReadPartitions reads what AppendTo appended.
func ReadPartitions(b *kbin.Reader) (s Partitions) {
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		t := TopicPartitions{Topic: b.Uuid(), Indexes: ReadNumbers(b)}
		ReadTags(b, func(in *kbin.Reader) { t.Epochs = ReadNumbers(in) })
		s = append(s, t)
	}
	return s
}
