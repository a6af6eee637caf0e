package member

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Partition identifies a partition by topic ID, which distinguishes recreated topics.
type Partition struct {
	Topic [16]byte
	Index int32
}

func (p Partition) compare(q Partition) int {
	return cmp.Or(bytes.Compare(p.Topic[:], q.Topic[:]), cmp.Compare(p.Index, q.Index))
}

// Partitions is an immutable set of partitions, sorted by topic ID and index as in records.
type Partitions []TopicPartitions

// TopicPartitions holds the sorted partitions of one topic.
type TopicPartitions struct {
	Topic   [16]byte
	Indexes []int32
	// Epochs holds the assignment epoch of each partition (KIP-1251), or nil if epochs are not
	// tracked.
	Epochs []int32
}

// NewPartitions builds a set from all, which it modifies. If epoch is non-nil, it supplies each
// partition's assignment epoch.
func NewPartitions(all []Partition, epoch func(Partition) int32) (s Partitions) {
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
func (parts Partitions) All() (all []Partition) {
	for _, t := range parts {
		for _, i := range t.Indexes {
			all = append(all, Partition{Topic: t.Topic, Index: i})
		}
	}
	return all
}

// Epoch returns the assignment epoch of p, or 0 if unknown. ok is false if p is not in the set.
func (parts Partitions) Epoch(p Partition) (epoch int32, ok bool) {
	at, ok := slices.BinarySearchFunc(parts, p.Topic, func(t TopicPartitions, id [16]byte) int {
		return bytes.Compare(t.Topic[:], id[:])
	})
	if !ok {
		return 0, false
	}

	i, ok := slices.BinarySearch(parts[at].Indexes, p.Index)
	if ok && i < len(parts[at].Epochs) {
		epoch = parts[at].Epochs[i]
	}
	return epoch, ok
}

// Has reports whether a partition is in the set.
func (parts Partitions) Has(p Partition) bool {
	_, ok := parts.Epoch(p)
	return ok
}

// SplitBy returns the intersection of parts and other, and the remainder of parts.
func (parts Partitions) SplitBy(other Partitions) (in, out []Partition) {
	for _, p := range parts.All() {
		if other.Has(p) {
			in = append(in, p)
		} else {
			out = append(out, p)
		}
	}
	return in, out
}

// Equal reports whether both sets contain the same partitions, ignoring epochs.
func (parts Partitions) Equal(other Partitions) bool {
	return slices.EqualFunc(parts, other, func(a, b TopicPartitions) bool {
		return a.Topic == b.Topic && slices.Equal(a.Indexes, b.Indexes)
	})
}

// Size returns the estimated memory usage in bytes.
func (parts Partitions) Size() (n int64) {
	for _, t := range parts {
		n += 64 + 8*int64(len(t.Indexes))
	}
	return n
}

// AppendTo appends the Kafka record encoding of parts to b.
func (parts Partitions) AppendTo(b []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(parts))
	for _, t := range parts {
		b = AppendInt32s(kbin.AppendUuid(b, t.Topic), t.Indexes)

		var epochs []byte
		if t.Epochs != nil {
			epochs = AppendInt32s(nil, t.Epochs)
		}
		b = AppendTags(b, epochs)
	}
	return b
}

// ReadPartitions decodes a set encoded by Partitions.AppendTo.
func ReadPartitions(b *kbin.Reader) (s Partitions) {
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		t := TopicPartitions{Topic: b.Uuid(), Indexes: ReadInt32s(b)}
		ReadTags(b, func(in *kbin.Reader) { t.Epochs = ReadInt32s(in) })
		s = append(s, t)
	}
	return s
}
