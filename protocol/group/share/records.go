package share

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Types of the records of a share group.
var (
	// what a member said
	memberType = &member.RecordType{Number: 10, HasSubject: true, New: member.NewValue[subscriber]}
	// the group's epoch
	epochType = &member.RecordType{Number: 11, New: member.NewValue[groupEpoch]}
	// the epoch that targets are for
	targetEpochType = &member.RecordType{Number: 12, New: member.NewValue[member.TargetEpoch]}
	// what a member is to have
	targetType = &member.RecordType{Number: 13, HasSubject: true, New: member.NewValue[member.TargetAssignment]}
	// what a member has
	currentType = &member.RecordType{Number: 14, HasSubject: true, New: member.NewValue[holding]}
	// the partitions that the group has begun to read
	begunType = &member.RecordType{Number: 15, New: member.NewValue[begun]}

	types = []*member.RecordType{memberType, epochType, targetEpochType, targetType, currentType, begunType}
)

// groupEpoch is the epoch of a group (ShareGroupMetadataValue).
type groupEpoch struct{ member.GroupEpoch }

// AppendTo implements member.Value.
func (v *groupEpoch) AppendTo(b []byte) []byte {
	return member.AppendTags(kbin.AppendInt64(kbin.AppendInt32(b, v.Epoch), v.Hash))
}

// ReadFrom implements member.Value.
func (v *groupEpoch) ReadFrom(b *kbin.Reader) {
	v.Epoch, v.Hash = b.Int32(), b.Int64()
	member.ReadTags(b)
}

// subscriber is what a member said of itself (ShareGroupMemberMetadataValue).
type subscriber struct{ member.Metadata }

// AppendTo implements member.Value.
func (v *subscriber) AppendTo(b []byte) []byte {
	b = kbin.AppendCompactString(kbin.AppendCompactNullableString(b, v.Rack), v.ClientID)
	return member.AppendTags(member.AppendStrings(kbin.AppendCompactString(b, v.ClientHost), v.Topics))
}

// ReadFrom implements member.Value.
func (v *subscriber) ReadFrom(b *kbin.Reader) {
	v.Rack, v.ClientID, v.ClientHost, v.Topics = b.CompactNullableString(), b.CompactString(), b.CompactString(), member.ReadStrings(b)
	member.ReadTags(b)
}

// holding is what a member has (ShareGroupCurrentMemberAssignmentValue).
type holding struct{ member.CurrentAssignment }

// AppendTo implements member.Value.
func (v *holding) AppendTo(b []byte) []byte {
	b = kbin.AppendInt8(kbin.AppendInt32(kbin.AppendInt32(b, v.Epoch), v.PreviousEpoch), int8(v.State))
	return member.AppendTags(v.Assigned.AppendTo(b))
}

// ReadFrom implements member.Value.
func (v *holding) ReadFrom(b *kbin.Reader) {
	v.Epoch, v.PreviousEpoch, v.State, v.Assigned = b.Int32(), b.Int32(), member.State(b.Int8()), member.ReadPartitions(b)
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
		b = member.AppendInt32s(kbin.AppendCompactString(kbin.AppendUuid(b, t.ID), t.Name), t.Partitions)
		if t.FirstAdded == 0 {
			b = member.AppendTags(b)
			continue
		}
		b = kbin.AppendUvarint(kbin.AppendUvarint(b, 1), firstAddedTag) // field count, tag
		b = kbin.AppendInt32(kbin.AppendUvarint(b, 4), t.FirstAdded)    // size, value
	}
	return member.AppendTags(kbin.AppendCompactArrayLen(b, 0))
}

// ReadFrom implements member.Value.
func (v *begun) ReadFrom(b *kbin.Reader) {
	read := func(numbers bool) (all begun) {
		for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
			t := BegunTopic{ID: b.Uuid(), Name: b.CompactString()}
			if numbers {
				t.Partitions = member.ReadInt32s(b)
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

// ApplyRecord implements member.Learner: it takes what a record says.
func (g *group) ApplyRecord(of string, v member.Value) {
	switch v := v.(type) {
	case *groupEpoch:
		g.GroupEpoch = v.GroupEpoch
	case *member.TargetEpoch:
		g.targeted = *v
	case *member.TargetAssignment:
		g.ApplyTombstone(g.Key(targetType, of))
		g.targets[of] = v
		g.AdjustMemory(v.Partitions.Size())
	case *begun:
		g.AdjustMemory(v.size() - g.begun.size())
		g.begun = *v
	case *subscriber:
		m := g.member(of)
		g.AdjustMemory(v.Size() - m.Metadata.Size())
		m.Metadata = v.Metadata
	case *holding:
		m := g.member(of)
		g.AdjustMemory(v.Assigned.Size() - m.Assigned.Size())
		m.CurrentAssignment = v.CurrentAssignment
	}
}

// member returns a member, of whom this may be the first that is known.
func (g *group) member(id string) *sharer {
	m := g.members[id]
	if m == nil {
		m = &sharer{id: id}
		g.members[id] = m
		g.AdjustMemory(int64(2*len(id)) + m.Metadata.Size())
	}
	return m
}

// ApplyTombstone implements member.Learner: it forgets what a key names. A member is forgotten with what it
// said of itself.
func (g *group) ApplyTombstone(k member.Key) {
	switch k.RecordType {
	case epochType:
		g.MarkTombstoned()
	case targetEpochType:
		g.targeted = member.TargetEpoch{}
	case begunType:
		g.AdjustMemory(-g.begun.size())
		g.begun = nil
	case targetType:
		if t := g.targets[k.Subject]; t != nil {
			delete(g.targets, k.Subject)
			g.AdjustMemory(-t.Partitions.Size())
		}
	case currentType:
		if m := g.members[k.Subject]; m != nil {
			g.AdjustMemory(-m.Assigned.Size())
			m.CurrentAssignment = member.CurrentAssignment{}
		}
	case memberType:
		if m := g.members[k.Subject]; m != nil {
			g.AdjustMemory(-int64(2*len(m.id)) - m.Metadata.Size() - m.Assigned.Size())
			delete(g.members, k.Subject)
		}
	}
}
