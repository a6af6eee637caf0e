package member

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// This file defines Kafka's consumer group record values, some of which other group types reuse.
// Values are shared and immutable.

// GroupEpoch is the epoch of a group (ConsumerGroupMetadataValue).
type GroupEpoch struct {
	Epoch int32
	Hash  int64 // hash of the subscribed topics (KIP-1101), or 0 without topics
}

// AppendTo implements Value.
func (v *GroupEpoch) AppendTo(b []byte) []byte {
	return AppendTags(kbin.AppendInt32(b, v.Epoch), optionalInt64Tag(v.Hash))
}

// ReadFrom implements Value.
func (v *GroupEpoch) ReadFrom(b *kbin.Reader) {
	v.Epoch = b.Int32()
	ReadTags(b, func(in *kbin.Reader) { v.Hash = in.Int64() })
}

// Metadata holds a member's identity and subscription (ConsumerGroupMemberMetadataValue).
type Metadata struct {
	Instance, Rack *string
	ClientID       string
	ClientHost     string
	Topics         []string // sorted
	Regex          *string  // nil or empty without a regex subscription
	RebalanceMS    int32
	Assignor       *string
	Classic        *ClassicMetadata // nil unless the member uses the classic protocol
}

// ClassicMetadata holds the JoinGroup parameters of a classic protocol member.
type ClassicMetadata struct {
	SessionMS int32
	Protocols []ClassicProtocol // in order of preference
}

// ClassicProtocol is an assignment protocol supported by a member, with its opaque metadata.
type ClassicProtocol struct {
	Name     string
	Metadata []byte
}

// AppendTo implements Value.
func (v *Metadata) AppendTo(b []byte) []byte {
	b = kbin.AppendCompactNullableString(kbin.AppendCompactNullableString(b, v.Instance), v.Rack)
	b = AppendStrings(kbin.AppendCompactString(kbin.AppendCompactString(b, v.ClientID), v.ClientHost), v.Topics)
	b = kbin.AppendInt32(kbin.AppendCompactNullableString(b, v.Regex), v.RebalanceMS)
	return AppendTags(kbin.AppendCompactNullableString(b, v.Assignor), v.Classic.encode())
}

// ReadFrom implements Value.
func (v *Metadata) ReadFrom(b *kbin.Reader) {
	v.Instance, v.Rack = b.CompactNullableString(), b.CompactNullableString()
	v.ClientID, v.ClientHost, v.Topics = b.CompactString(), b.CompactString(), ReadStrings(b)
	v.Regex, v.RebalanceMS, v.Assignor = b.CompactNullableString(), b.Int32(), b.CompactNullableString()
	ReadTags(b, func(in *kbin.Reader) { v.Classic = readClassicMetadata(in) })
}

// encode returns the tagged field value. A nullable struct starts with a presence byte.
func (v *ClassicMetadata) encode() []byte {
	if v == nil {
		return nil
	}
	b := kbin.AppendCompactArrayLen(kbin.AppendInt32([]byte{1}, v.SessionMS), len(v.Protocols))
	for _, p := range v.Protocols {
		b = AppendTags(kbin.AppendCompactBytes(kbin.AppendCompactString(b, p.Name), p.Metadata))
	}
	return AppendTags(b)
}

func readClassicMetadata(b *kbin.Reader) *ClassicMetadata {
	if b.Int8() != 1 {
		return nil
	}
	v := &ClassicMetadata{SessionMS: b.Int32()}
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		v.Protocols = append(v.Protocols, ClassicProtocol{b.CompactString(), bytes.Clone(b.CompactBytes())})
		ReadTags(b)
	}
	ReadTags(b)
	return v
}

// Size returns the estimated memory usage in bytes.
func (v *Metadata) Size() int64 {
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

// Equal reports whether v and o have the same encoding.
func (v *Metadata) Equal(o *Metadata) bool {
	return slices.Equal(v.AppendTo(nil), o.AppendTo(nil))
}

// TargetEpoch is the group epoch for which the target assignment was computed
// (ConsumerGroupTargetAssignmentMetadataValue).
type TargetEpoch struct {
	Epoch     int32
	Timestamp int64 // assignment time in Unix milliseconds
}

// AppendTo implements Value.
func (v *TargetEpoch) AppendTo(b []byte) []byte {
	return AppendTags(kbin.AppendInt32(b, v.Epoch), optionalInt64Tag(v.Timestamp))
}

// ReadFrom implements Value.
func (v *TargetEpoch) ReadFrom(b *kbin.Reader) {
	v.Epoch = b.Int32()
	ReadTags(b, func(in *kbin.Reader) { v.Timestamp = in.Int64() })
}

// TargetAssignment is a member's desired assignment (ConsumerGroupTargetAssignmentMemberValue).
type TargetAssignment struct{ Partitions Partitions }

// AppendTo implements Value.
func (v *TargetAssignment) AppendTo(b []byte) []byte { return AppendTags(v.Partitions.AppendTo(b)) }

// ReadFrom implements Value.
func (v *TargetAssignment) ReadFrom(b *kbin.Reader) {
	v.Partitions = ReadPartitions(b)
	ReadTags(b)
}

// State is a member's reconciliation state (Kafka's MemberState).
type State int8

// Member reconciliation states.
const (
	Stable     State = 0 // fully reconciled for its epoch
	Unrevoked  State = 1 // has not acknowledged a revocation
	Unreleased State = 2 // waiting for other members to revoke partitions
)

// CurrentAssignment holds a member's epoch and owned partitions
// (ConsumerGroupCurrentMemberAssignmentValue).
type CurrentAssignment struct {
	Epoch         int32 // expected in the next heartbeat
	PreviousEpoch int32 // also accepted, in case the last response was lost
	State         State
	Assigned      Partitions
	Revoking      Partitions // pending revocation
}

// AppendTo implements Value.
func (v *CurrentAssignment) AppendTo(b []byte) []byte {
	b = kbin.AppendInt8(kbin.AppendInt32(kbin.AppendInt32(b, v.Epoch), v.PreviousEpoch), int8(v.State))
	return AppendTags(v.Revoking.AppendTo(v.Assigned.AppendTo(b)))
}

// ReadFrom implements Value.
func (v *CurrentAssignment) ReadFrom(b *kbin.Reader) {
	v.Epoch, v.PreviousEpoch, v.State = b.Int32(), b.Int32(), State(b.Int8())
	v.Assigned, v.Revoking = ReadPartitions(b), ReadPartitions(b)
	ReadTags(b)
}

// WithEpoch returns a copy of h at epoch. The previous epoch remains valid until the member
// acknowledges the new epoch.
func (h CurrentAssignment) WithEpoch(epoch int32) CurrentAssignment {
	if epoch != h.Epoch {
		h.PreviousEpoch, h.Epoch = h.Epoch, epoch
	}
	return h
}

// Equal reports whether h and o have the same member epochs, state and partitions.
func (h *CurrentAssignment) Equal(o *CurrentAssignment) bool {
	return h.Epoch == o.Epoch && h.PreviousEpoch == o.PreviousEpoch && h.State == o.State &&
		h.Assigned.Equal(o.Assigned) && h.Revoking.Equal(o.Revoking)
}

// ResolvedRegex lists the topics that match a regular expression
// (ConsumerGroupRegularExpressionValue).
type ResolvedRegex struct {
	Topics    []string // sorted
	Version   int64    // metadata version used for matching
	Timestamp int64    // resolution time in Unix milliseconds
}

// AppendTo implements Value.
func (v *ResolvedRegex) AppendTo(b []byte) []byte {
	return AppendTags(kbin.AppendInt64(kbin.AppendInt64(AppendStrings(b, v.Topics), v.Version), v.Timestamp))
}

// ReadFrom implements Value.
func (v *ResolvedRegex) ReadFrom(b *kbin.Reader) {
	v.Topics, v.Version, v.Timestamp = ReadStrings(b), b.Int64(), b.Int64()
	ReadTags(b)
}

// Size returns the estimated memory usage in bytes. v may be nil.
func (v *ResolvedRegex) Size() (n int64) {
	if v == nil {
		return 0
	}
	for _, t := range v.Topics {
		n += int64(len(t)) + 16
	}
	return n + regexOverhead
}

// regexOverhead is the estimated memory usage of a regular expression's text and cached state, in
// bytes.
const regexOverhead = 3 << 10
