package classic

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// Key and value versions of classic group metadata records.
const (
	groupKeyVersion   = 2
	groupValueVersion = 3
)

func groupRecordKey(group string) []byte {
	key := kmsg.NewGroupMetadataKey()
	key.Version = groupKeyVersion
	key.Group = group
	return key.AppendTo(nil)
}

// metadataRecord encodes the group with assignments, or with the current assignments if that map is
// nil.
func (g *Group) metadataRecord(now int64, assignments map[string][]byte) coordination.Record {
	v := kmsg.NewGroupMetadataValue()
	v.Version = groupValueVersion
	v.ProtocolType = g.protocolType
	v.Generation = g.generation
	v.CurrentStateTimestamp = now
	if g.protocol != "" {
		v.Protocol = &g.protocol
	}
	if g.leader != "" {
		v.Leader = &g.leader
	}

	for _, m := range g.sortedMembers() {
		out := kmsg.NewGroupMetadataValueMember()
		out.MemberID = m.ID
		out.InstanceID = m.Instance
		out.ClientID = m.ClientID
		out.ClientHost = m.ClientHost
		out.RebalanceTimeoutMillis = m.RebalanceMS
		out.SessionTimeoutMillis = m.SessionMS
		out.Subscription = m.metadata(g.protocol)
		out.Assignment = m.Assignment
		if assignments != nil {
			out.Assignment = assignments[m.ID]
		}

		if out.Subscription == nil {
			out.Subscription = []byte{}
		}
		if out.Assignment == nil {
			out.Assignment = []byte{}
		}
		v.Members = append(v.Members, out)
	}

	return coordination.Record{Key: groupRecordKey(g.ID), Value: v.AppendTo(nil)}
}

// metadataChange is a decoded group metadata record. Nil metadata is a tombstone.
type metadataChange struct {
	service  *Service
	group    string
	metadata *kmsg.GroupMetadataValue
}

// Decode decodes a classic group record. It returns nil for other record types.
func (s *Service) Decode(r coordination.Record) (coordination.Change, error) {
	if binary.BigEndian.Uint16(r.Key) != groupKeyVersion {
		return nil, nil
	}

	k := kmsg.NewGroupMetadataKey()
	if err := k.ReadFrom(r.Key); err != nil || !bytes.Equal(k.AppendTo(nil), r.Key) {
		return nil, fmt.Errorf("group: decoding group metadata key: %w", offsets.KeyDecodeError(err))
	}

	change := &metadataChange{service: s, group: k.Group}
	if r.Value == nil {
		return change, nil
	}

	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(r.Value); err != nil {
		// Without metadata, the change acts as a tombstone. The members rejoin, and the offsets are
		// retained.
		return change, fmt.Errorf("group: decoding group metadata value: %w", err)
	}
	change.metadata = &v
	return change, nil
}

// Key implements coordination.Change.
func (m *metadataChange) Key() string { return m.group }

// Record implements coordination.Change.
func (m *metadataChange) Record() coordination.Record {
	r := coordination.Record{Key: groupRecordKey(m.group)}
	if m.metadata != nil {
		r.Value = m.metadata.AppendTo(nil)
	}
	return r
}

// Apply implements coordination.Change. A non-tombstone record converts a group of another type to
// a classic group.
func (m *metadataChange) Apply() {
	m.service.manager.ApplyChange(m.group, m.metadata == nil, func(group *offsets.Group) {
		g := m.service.lookupGroup(group.ID)
		if g == nil {
			if m.metadata == nil {
				return
			}
			m.service.ResetMembership(group, 0)
			g = m.service.lookupGroup(group.ID)
		}

		g.Tombstoned = m.metadata == nil
		if g.Tombstoned {
			g.replaceMembers(nil)
			g.transitionTo(empty, g.stateTime)
			g.generation = 0
			g.protocolType = ""
			g.protocol = ""
			g.leader = ""
			return
		}
		g.applyMetadata(m.metadata)
	})
}

// applyMetadata replaces the persisted state with v. Existing members retain their volatile state.
func (g *Group) applyMetadata(v *kmsg.GroupMetadataValue) {
	g.WriteDeferred = false
	g.generation = v.Generation
	g.protocolType = v.ProtocolType
	g.protocol = ""
	g.leader = ""
	if v.Protocol != nil {
		g.protocol = *v.Protocol
	}
	if v.Leader != nil {
		g.leader = *v.Leader
	}

	g.replaceMembers(v.Members)

	g.joinDeadline = 0
	g.syncDeadline = 0
	g.inInitialDelay = false
	g.transitionTo(empty, v.CurrentStateTimestamp)
	if len(g.members) > 0 {
		g.state = stable
	}
}

// replaceMembers replaces the members with recorded, preserving its order.
func (g *Group) replaceMembers(recorded []kmsg.GroupMetadataValueMember) {
	previous := g.members
	g.members = make(map[string]*groupMember)
	g.static = make(map[string]string)
	g.protocolCounts = make(map[string]int)
	g.nextJoinOrder = len(recorded)

	for i, v := range recorded {
		m := previous[v.MemberID]
		if m == nil {
			m = &groupMember{Member: Member{ID: v.MemberID}}
		}
		delete(previous, v.MemberID)
		m.applyRecord(v, g.protocol)
		m.joinOrder = i
		g.indexMember(m)
		g.updateMemoryUsage(m)
	}

	for _, m := range previous {
		g.Charge(-m.bytes)
	}
}

// applyRecord updates m from its persisted representation.
func (m *groupMember) applyRecord(v kmsg.GroupMetadataValueMember, protocol string) {
	m.Instance = v.InstanceID
	m.ClientID = v.ClientID
	m.ClientHost = v.ClientHost
	m.RebalanceMS = v.RebalanceTimeoutMillis
	m.SessionMS = v.SessionTimeoutMillis
	m.Assignment = bytes.Clone(v.Assignment) // do not retain the log buffer

	if current := m.metadata(protocol); current != nil && bytes.Equal(current, v.Subscription) {
		return // retain the other protocols, which are not persisted
	}
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name = protocol
	p.Metadata = bytes.Clone(v.Subscription)
	m.Protocols = []kmsg.JoinGroupRequestProtocol{p}
}
