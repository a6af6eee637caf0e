package member

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// What records say of consumer groups, and in part of others, by Kafka's schemas; all values are
// shared and never changed.

// GroupEpoch is the epoch of a group (ConsumerGroupMetadataValue).
type GroupEpoch struct {
	Epoch int32
	Hash  int64 // of the topics that members read (KIP-1101), 0 if there are none
}

// AppendTo implements Value.
func (v *GroupEpoch) AppendTo(b []byte) []byte {
	return Tagged(kbin.AppendInt32(b, v.Epoch), number(v.Hash))
}

// ReadFrom implements Value.
func (v *GroupEpoch) ReadFrom(b *kbin.Reader) {
	v.Epoch = b.Int32()
	ReadTags(b, func(in *kbin.Reader) { v.Hash = in.Int64() })
}

// Subscriber is what a member said of itself (ConsumerGroupMemberMetadataValue).
type Subscriber struct {
	Instance, Rack *string
	ClientID       string
	ClientHost     string
	Topics         []string // in order
	Regex          *string  // "" as nil: none
	RebalanceMS    int32
	Assignor       *string
	Classic        *ClassicSide // of a member that uses the classic protocol
}

// ClassicSide is what a member said in the classic protocol.
type ClassicSide struct {
	SessionMS int32
	Protocols []ClassicProtocol // in order of preference
}

// ClassicProtocol is one by which a member can share out topics, and what it says for it.
type ClassicProtocol struct {
	Name     string
	Metadata []byte
}

// AppendTo implements Value.
func (v *Subscriber) AppendTo(b []byte) []byte {
	b = kbin.AppendCompactNullableString(kbin.AppendCompactNullableString(b, v.Instance), v.Rack)
	b = AppendStrings(kbin.AppendCompactString(kbin.AppendCompactString(b, v.ClientID), v.ClientHost), v.Topics)
	b = kbin.AppendInt32(kbin.AppendCompactNullableString(b, v.Regex), v.RebalanceMS)
	return Tagged(kbin.AppendCompactNullableString(b, v.Assignor), v.Classic.bytes())
}

// ReadFrom implements Value.
func (v *Subscriber) ReadFrom(b *kbin.Reader) {
	v.Instance, v.Rack = b.CompactNullableString(), b.CompactNullableString()
	v.ClientID, v.ClientHost, v.Topics = b.CompactString(), b.CompactString(), ReadStrings(b)
	v.Regex, v.RebalanceMS, v.Assignor = b.CompactNullableString(), b.Int32(), b.CompactNullableString()
	ReadTags(b, func(in *kbin.Reader) { v.Classic = readClassicSide(in) })
}

// bytes is the tag's value: a struct that may be null begins with whether it is there.
func (v *ClassicSide) bytes() []byte {
	if v == nil {
		return nil
	}
	b := kbin.AppendCompactArrayLen(kbin.AppendInt32([]byte{1}, v.SessionMS), len(v.Protocols))
	for _, p := range v.Protocols {
		b = Tagged(kbin.AppendCompactBytes(kbin.AppendCompactString(b, p.Name), p.Metadata))
	}
	return Tagged(b)
}

func readClassicSide(b *kbin.Reader) *ClassicSide {
	if b.Int8() != 1 {
		return nil
	}
	v := &ClassicSide{SessionMS: b.Int32()}
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		v.Protocols = append(v.Protocols, ClassicProtocol{b.CompactString(), bytes.Clone(b.CompactBytes())})
		ReadTags(b)
	}
	ReadTags(b)
	return v
}

// Size is about what it takes in memory.
func (v *Subscriber) Size() int64 {
	n := len(v.ClientID) + len(v.ClientHost) + MemberOverhead
	for _, s := range []*string{v.Instance, v.Rack, v.Regex, v.Assignor} {
		if s != nil {
			n += len(*s)
		}
	}
	for _, t := range v.Topics {
		n += len(t) + 16
	}
	if v.Classic != nil {
		for _, p := range v.Classic.Protocols {
			n += len(p.Name) + len(p.Metadata) + IDOverhead
		}
	}
	return int64(n)
}

// Same reports whether a member says the same of itself.
func (v *Subscriber) Same(o *Subscriber) bool {
	return slices.Equal(v.AppendTo(nil), o.AppendTo(nil))
}

// TargetEpoch is the epoch of the group that members' targets are for
// (ConsumerGroupTargetAssignmentMetadataValue).
type TargetEpoch struct {
	Epoch int32
	At    int64 // when they were decided, in ms
}

// AppendTo implements Value.
func (v *TargetEpoch) AppendTo(b []byte) []byte {
	return Tagged(kbin.AppendInt32(b, v.Epoch), number(v.At))
}

// ReadFrom implements Value.
func (v *TargetEpoch) ReadFrom(b *kbin.Reader) {
	v.Epoch = b.Int32()
	ReadTags(b, func(in *kbin.Reader) { v.At = in.Int64() })
}

// Target is what a member is to have (ConsumerGroupTargetAssignmentMemberValue).
type Target struct{ Partitions Partitions }

// AppendTo implements Value.
func (v *Target) AppendTo(b []byte) []byte { return Tagged(v.Partitions.AppendTo(b)) }

// ReadFrom implements Value.
func (v *Target) ReadFrom(b *kbin.Reader) {
	v.Partitions = ReadPartitions(b)
	ReadTags(b)
}

// Stage is how far a member is on its way to its target (Kafka's MemberState).
type Stage int8

// The stages of a member.
const (
	Settled    Stage = 0 // it has what it was to have in its epoch
	Unrevoked  Stage = 1 // it has to give up partitions, and has not said that it did
	Unreleased Stage = 2 // it waits for partitions that others have not given up
)

// Holding is what a member has (ConsumerGroupCurrentMemberAssignmentValue).
type Holding struct {
	Epoch    int32 // what the member's next heartbeat is to say
	Previous int32 // what it may say instead, if the answer with its epoch was lost
	Stage    Stage
	Assigned Partitions
	Revoking Partitions // that it has to give up
}

// AppendTo implements Value.
func (v *Holding) AppendTo(b []byte) []byte {
	b = kbin.AppendInt8(kbin.AppendInt32(kbin.AppendInt32(b, v.Epoch), v.Previous), int8(v.Stage))
	return Tagged(v.Revoking.AppendTo(v.Assigned.AppendTo(b)))
}

// ReadFrom implements Value.
func (v *Holding) ReadFrom(b *kbin.Reader) {
	v.Epoch, v.Previous, v.Stage = b.Int32(), b.Int32(), Stage(b.Int8())
	v.Assigned, v.Revoking = ReadPartitions(b), ReadPartitions(b)
	ReadTags(b)
}

// In is the same in another epoch; the one before stays good until the member has answered to the
// new one.
func (h Holding) In(epoch int32) Holding {
	if epoch != h.Epoch {
		h.Previous, h.Epoch = h.Epoch, epoch
	}
	return h
}

// Same reports whether nothing is different.
func (h *Holding) Same(o *Holding) bool {
	return h.Epoch == o.Epoch && h.Previous == o.Previous && h.Stage == o.Stage && h.Assigned.Equal(o.Assigned) && h.Revoking.Equal(o.Revoking)
}

// Matches are the topics whose names match a regular expression
// (ConsumerGroupRegularExpressionValue).
type Matches struct {
	Topics  []string // in order
	Version int64    // of the metadata that was looked through
	At      int64    // when, in ms
}

// AppendTo implements Value.
func (v *Matches) AppendTo(b []byte) []byte {
	return Tagged(kbin.AppendInt64(kbin.AppendInt64(AppendStrings(b, v.Topics), v.Version), v.At))
}

// ReadFrom implements Value.
func (v *Matches) ReadFrom(b *kbin.Reader) {
	v.Topics, v.Version, v.At = ReadStrings(b), b.Int64(), b.Int64()
	ReadTags(b)
}

// Size is about what it takes in memory.
func (v *Matches) Size() (n int64) {
	if v == nil {
		return 0
	}
	for _, t := range v.Topics {
		n += int64(len(t)) + 16
	}
	return n + lookOverhead
}

// lookOverhead is about what takes that is remembered of a regular expression, with its text.
const lookOverhead = 3 << 10
