package share

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Types of the records of a share group.
var (
	// what a member said
	memberType = &member.Type{Number: 10, Each: true, New: member.Empty[subscriber]}
	// the group's epoch
	epochType = &member.Type{Number: 11, New: member.Empty[groupEpoch]}
	// the epoch that targets are for
	targetEpochType = &member.Type{Number: 12, New: member.Empty[member.TargetEpoch]}
	// what a member is to have
	targetType = &member.Type{Number: 13, Each: true, New: member.Empty[member.Target]}
	// what a member has
	currentType = &member.Type{Number: 14, Each: true, New: member.Empty[holding]}
	// the partitions that the group has begun to read
	begunType = &member.Type{Number: 15, New: member.Empty[begun]}

	types = []*member.Type{memberType, epochType, targetEpochType, targetType, currentType, begunType}
)

// groupEpoch is the epoch of a group (ShareGroupMetadataValue).
type groupEpoch struct{ member.GroupEpoch }

// AppendTo implements member.Value.
func (v *groupEpoch) AppendTo(b []byte) []byte {
	return member.Tagged(kbin.AppendInt64(kbin.AppendInt32(b, v.Epoch), v.Hash))
}

// ReadFrom implements member.Value.
func (v *groupEpoch) ReadFrom(b *kbin.Reader) {
	v.Epoch, v.Hash = b.Int32(), b.Int64()
	member.ReadTags(b)
}

// subscriber is what a member said of itself (ShareGroupMemberMetadataValue).
type subscriber struct{ member.Subscriber }

// AppendTo implements member.Value.
func (v *subscriber) AppendTo(b []byte) []byte {
	b = kbin.AppendCompactString(kbin.AppendCompactNullableString(b, v.Rack), v.ClientID)
	return member.Tagged(member.AppendStrings(kbin.AppendCompactString(b, v.ClientHost), v.Topics))
}

// ReadFrom implements member.Value.
func (v *subscriber) ReadFrom(b *kbin.Reader) {
	v.Rack, v.ClientID, v.ClientHost, v.Topics = b.CompactNullableString(), b.CompactString(), b.CompactString(), member.ReadStrings(b)
	member.ReadTags(b)
}

// holding is what a member has (ShareGroupCurrentMemberAssignmentValue).
type holding struct{ member.Holding }

// AppendTo implements member.Value.
func (v *holding) AppendTo(b []byte) []byte {
	b = kbin.AppendInt8(kbin.AppendInt32(kbin.AppendInt32(b, v.Epoch), v.Previous), int8(v.Stage))
	return member.Tagged(v.Assigned.AppendTo(b))
}

// ReadFrom implements member.Value.
func (v *holding) ReadFrom(b *kbin.Reader) {
	v.Epoch, v.Previous, v.Stage, v.Assigned = b.Int32(), b.Int32(), member.Stage(b.Int8()), member.ReadPartitions(b)
	member.ReadTags(b)
}

// begun are the partitions that a group has begun to read: there may be states of them
// (ShareGroupStatePartitionMetadataValue). Those that Kafka is about to prepare, or to delete, are
// not told apart: a state is made when the partition's leader asks for it.
type begun []BegunTopic

// BegunTopic is a topic that a share group has begun to read.
type BegunTopic struct {
	ID         [16]byte
	Name       string
	Partitions []int32 // in order
	// FirstAdded is the index of the first partition that was added after the group started to consume
	// the topic, or 0 if no partition was added.
	FirstAdded int32
}

// firstAddedTag is the tagged field for BegunTopic.FirstAdded. It is a Troupe extension, which Kafka's
// tools and older Troupe versions skip.
const firstAddedTag = 1000

// AppendTo implements member.Value.
func (v *begun) AppendTo(b []byte) []byte {
	b = kbin.AppendCompactArrayLen(kbin.AppendCompactArrayLen(b, 0), len(*v))
	for _, t := range *v {
		b = member.AppendNumbers(kbin.AppendCompactString(kbin.AppendUuid(b, t.ID), t.Name), t.Partitions)
		if t.FirstAdded == 0 {
			b = member.Tagged(b)
			continue
		}
		b = kbin.AppendUvarint(kbin.AppendUvarint(b, 1), firstAddedTag) // field count, tag
		b = kbin.AppendInt32(kbin.AppendUvarint(b, 4), t.FirstAdded)    // size, value
	}
	return member.Tagged(kbin.AppendCompactArrayLen(b, 0))
}

// ReadFrom implements member.Value.
func (v *begun) ReadFrom(b *kbin.Reader) {
	read := func(numbers bool) (all begun) {
		for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
			t := BegunTopic{ID: b.Uuid(), Name: b.CompactString()}
			if numbers {
				t.Partitions = member.ReadNumbers(b)
			}
			member.EachTag(b, func(tag uint32, field *kbin.Reader) {
				if tag == firstAddedTag {
					t.FirstAdded = field.Int32()
				}
			})
			all = append(all, t)
		}
		return all
	}
	read(true)
	*v = read(true)
	read(false)
	member.ReadTags(b)
}

func (v begun) size() (n int64) {
	for _, t := range v {
		n += 64 + int64(len(t.Name)+4*len(t.Partitions))
	}
	return n
}

// Learn implements member.Learner: it takes what a record says.
func (g *group) Learn(of string, v member.Value) {
	switch v := v.(type) {
	case *groupEpoch:
		g.GroupEpoch = v.GroupEpoch
	case *member.TargetEpoch:
		g.targeted = *v
	case *member.Target:
		g.Lose(g.Key(targetType, of))
		g.targets[of] = v
		g.Settle(v.Partitions.Size())
	case *begun:
		g.Settle(v.size() - g.begun.size())
		g.begun = *v
	case *subscriber:
		m := g.member(of)
		g.Settle(v.Size() - m.Subscriber.Size())
		m.Subscriber = v.Subscriber
	case *holding:
		m := g.member(of)
		g.Settle(v.Assigned.Size() - m.Assigned.Size())
		m.Holding = v.Holding
	}
}

// member returns a member, of whom this may be the first that is known.
func (g *group) member(id string) *sharer {
	m := g.members[id]
	if m == nil {
		m = &sharer{id: id}
		g.members[id] = m
		g.Settle(int64(2*len(id)) + m.Subscriber.Size())
	}
	return m
}

// Lose implements member.Learner: it forgets what a key names. A member is forgotten with what it
// said of itself.
func (g *group) Lose(k member.Key) {
	switch k.Type {
	case epochType:
		g.MarkTombstoned()
	case targetEpochType:
		g.targeted = member.TargetEpoch{}
	case begunType:
		g.Settle(-g.begun.size())
		g.begun = nil
	case targetType:
		if t := g.targets[k.Of]; t != nil {
			delete(g.targets, k.Of)
			g.Settle(-t.Partitions.Size())
		}
	case currentType:
		if m := g.members[k.Of]; m != nil {
			g.Settle(-m.Assigned.Size())
			m.Holding = member.Holding{}
		}
	case memberType:
		if m := g.members[k.Of]; m != nil {
			g.Settle(-int64(2*len(m.id)) - m.Subscriber.Size() - m.Assigned.Size())
			delete(g.members, k.Of)
		}
	}
}
