package streams

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// Types of the records of a streams group.
var (
	// the group's epoch
	epochType = &member.RecordType{Number: 17, New: member.NewValue[groupEpoch]}
	// what a member said
	memberType = &member.RecordType{Number: 19, HasSubject: true, New: member.NewValue[streamer]}
	// the epoch that targets are for
	targetEpochType = &member.RecordType{Number: 20, New: member.NewValue[member.TargetEpoch]}
	// what a member is to have
	targetType = &member.RecordType{Number: 21, HasSubject: true, New: member.NewValue[workTarget]}
	// what a member has
	currentType = &member.RecordType{Number: 22, HasSubject: true, New: member.NewValue[working]}
	// what the application does
	topologyType = &member.RecordType{Number: 23, New: member.NewValue[shape]}

	types = []*member.RecordType{epochType, memberType, targetEpochType, targetType, currentType, topologyType}
)

// groupEpoch is the epoch of a streams group (StreamsGroupMetadataValue).
type groupEpoch struct {
	epoch int32
	hash  int64 // of the topics that the application works with
	// validated is the epoch of the topology that these topics do for, -1 if they do not
	validated int32
	standbys  string // copies of a task's state, as a setting; "" if that is not known
	tags      string // in which they are kept apart, separated by commas
}

// What the settings are called in records by which an assignment was made.
const (
	standbysSetting = "num.standby.replicas"
	tagsSetting     = "rack.aware.assignment.tags"
)

// AppendTo implements member.Value.
func (v *groupEpoch) AppendTo(b []byte) []byte {
	var validated, settings []byte
	if v.validated != -1 {
		validated = kbin.AppendInt32(nil, v.validated)
	}
	n := 0
	for _, s := range [][2]string{{standbysSetting, v.standbys}, {tagsSetting, v.tags}} {
		if s[1] != "" {
			n++
			settings = member.AppendTags(kbin.AppendCompactString(kbin.AppendCompactString(settings, s[0]), s[1]))
		}
	}
	if n > 0 {
		settings = append(kbin.AppendCompactArrayLen(nil, n), settings...)
	}
	return member.AppendTags(kbin.AppendInt64(kbin.AppendInt32(b, v.epoch), v.hash), validated, settings)
}

// ReadFrom implements member.Value.
func (v *groupEpoch) ReadFrom(b *kbin.Reader) {
	v.epoch, v.hash, v.validated = b.Int32(), b.Int64(), -1
	member.ReadTags(b, func(in *kbin.Reader) { v.validated = in.Int32() }, func(in *kbin.Reader) {
		for n := in.CompactArrayLen(); n > 0 && in.Ok(); n-- {
			switch name, value := in.CompactString(), in.CompactString(); name {
			case standbysSetting:
				v.standbys = value
			case tagsSetting:
				v.tags = value
			}
			member.ReadTags(in)
		}
	})
}

// streamer is what a member said of itself (StreamsGroupMemberMetadataValue).
type streamer struct {
	instance, rack *string
	clientID       string
	clientHost     string
	rebalanceMS    int32
	topologyEpoch  int32
	process        string // members of one process share its disk
	endpoint       *kmsg.StreamsGroupHeartbeatRequestUserEndpoint
	tags           []kmsg.StreamsGroupHeartbeatRequestClientTag
}

// AppendTo implements member.Value.
func (v *streamer) AppendTo(b []byte) []byte {
	b = kbin.AppendCompactNullableString(kbin.AppendCompactNullableString(b, v.instance), v.rack)
	b = kbin.AppendCompactString(kbin.AppendCompactString(b, v.clientID), v.clientHost)
	b = kbin.AppendCompactString(kbin.AppendInt32(kbin.AppendInt32(b, v.rebalanceMS), v.topologyEpoch), v.process)
	if v.endpoint == nil {
		b = kbin.AppendInt8(b, -1)
	} else {
		b = member.AppendTags(kbin.AppendUint16(kbin.AppendCompactString(kbin.AppendInt8(b, 1), v.endpoint.Host), v.endpoint.Port))
	}
	b = kbin.AppendCompactArrayLen(b, len(v.tags))
	for _, t := range v.tags {
		b = member.AppendTags(kbin.AppendCompactString(kbin.AppendCompactString(b, t.Key), t.Value))
	}
	return member.AppendTags(b)
}

// ReadFrom implements member.Value.
func (v *streamer) ReadFrom(b *kbin.Reader) {
	v.instance, v.rack = b.CompactNullableString(), b.CompactNullableString()
	v.clientID, v.clientHost = b.CompactString(), b.CompactString()
	v.rebalanceMS, v.topologyEpoch, v.process = b.Int32(), b.Int32(), b.CompactString()
	if b.Int8() == 1 {
		v.endpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: b.CompactString(), Port: b.Uint16()}
		member.ReadTags(b)
	}
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		v.tags = append(v.tags, kmsg.StreamsGroupHeartbeatRequestClientTag{Key: b.CompactString(), Value: b.CompactString()})
		member.ReadTags(b)
	}
	member.ReadTags(b)
}

// size is about what it takes in memory.
func (v *streamer) size() int64 { return member.MemberOverhead + int64(len(v.AppendTo(nil))) }

// workTarget is what a member is to have (StreamsGroupTargetAssignmentMemberValue).
type workTarget struct{ work }

// AppendTo implements member.Value.
func (v *workTarget) AppendTo(b []byte) []byte { return member.AppendTags(v.work.AppendTo(b)) }

// ReadFrom implements member.Value.
func (v *workTarget) ReadFrom(b *kbin.Reader) {
	v.work = readWork(b)
	member.ReadTags(b)
}

// working is what a member has (StreamsGroupCurrentMemberAssignmentValue); see member.Holding.
type working struct {
	epoch    int32
	previous int32
	stage    member.State
	assigned work
	revoking work
}

// AppendTo implements member.Value.
func (v *working) AppendTo(b []byte) []byte {
	b = kbin.AppendInt8(kbin.AppendInt32(kbin.AppendInt32(b, v.epoch), v.previous), int8(v.stage))
	return member.AppendTags(v.revoking.AppendTo(v.assigned.AppendTo(b)))
}

// ReadFrom implements member.Value.
func (v *working) ReadFrom(b *kbin.Reader) {
	v.epoch, v.previous, v.stage = b.Int32(), b.Int32(), member.State(b.Int8())
	v.assigned, v.revoking = readWork(b), readWork(b)
	member.ReadTags(b)
}

// shape is what an application does (StreamsGroupTopologyValue).
type shape struct {
	*topology.Topology
	description *topology.Description // nil until a member has sent one
}

// AppendTo implements member.Value.
func (v *shape) AppendTo(b []byte) []byte {
	return topology.AppendDescribed(b, v.Topology, v.description)
}

// ReadFrom implements member.Value.
func (v *shape) ReadFrom(b *kbin.Reader) { v.Topology, v.description = topology.Read(b) }
