package consumer

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// groupFor returns the group that a heartbeat is for. Who joins makes it; a classic one becomes
// one of this kind, with its members.
func (c *Service) groupFor(now int64, r *kmsg.ConsumerGroupHeartbeatRequest, topics offsets.TopicLookup) (*group, *protocol.Error) {
	if g := c.lookupGroup(r.Group); g != nil {
		return g, nil
	}
	kind := c.manager.Membership(r.Group)
	if r.MemberEpoch != member.JoinEpoch || kind != nil && kind.Type() == offsets.Share {
		return nil, protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found, or not a consumer group.", r.Group)
	}
	if kind != nil && !kind.IsEmpty() {
		old, is := kind.(*classic.Group)
		if !c.manager.Writable() {
			return nil, &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
		}
		if !is {
			return nil, protocol.Errorf(kerr.GroupIDNotFound, "Group %s is not a consumer group.", r.Group)
		}
		if err := c.upgrade(now, old, topics); err != nil {
			return nil, protocol.Errorf(err, "Group %s is a classic group with members that cannot be taken over: they have to leave before others "+
				"can join with group.protocol=consumer.", r.Group)
		}
		return c.lookupGroup(r.Group), nil
	}
	in, err := c.manager.ResetOrCreateGroup(now, r.Group)
	if err != nil {
		return nil, err
	}
	return c.convertGroup(in), nil
}

// welcome finds the member that a heartbeat is of, or makes one that joins. Then joined says what
// has to be written for it beside what it says of itself; it is nil for who was a member before.
func (g *group) welcome(r *kmsg.ConsumerGroupHeartbeatRequest) (m *groupMember, joined []coordination.Record, err *protocol.Error) {
	if static, err := g.claimed(r); err != nil || static != nil && static.id != r.MemberID {
		if err == nil {
			m, joined = g.replace(static, g.idOf(r))
		}
		return m, joined, err
	}
	m = g.members[r.MemberID]
	switch {
	case m == nil && r.MemberEpoch != member.JoinEpoch:
		return nil, nil, protocol.Errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", r.MemberID, g.ID)
	case m == nil && len(g.members) >= g.service.config.MaxSize:
		return nil, nil, protocol.Errorf(kerr.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", g.service.config.MaxSize)
	case m == nil:
		m = &groupMember{id: g.idOf(r)}
		return m, []coordination.Record{}, nil
	}
	return m, nil, m.admits(r)
}

// claimed returns the static member whose place a heartbeat claims, nil if there is none: itself,
// or one that it may replace.
func (g *group) claimed(r *kmsg.ConsumerGroupHeartbeatRequest) (*groupMember, *protocol.Error) {
	if r.InstanceID == nil {
		return nil, nil
	}
	static, joins := g.members[g.static[*r.InstanceID]], r.MemberEpoch == member.JoinEpoch
	switch {
	case static == nil && !joins:
		return nil, protocol.Errorf(kerr.UnknownMemberID, "Instance id %s is unknown.", *r.InstanceID)
	case static == nil || static.id == r.MemberID:
	case !joins:
		return nil, protocol.Errorf(kerr.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", r.MemberID, *r.InstanceID, static.id)
	case static.Epoch != member.StaticLeaveEpoch && static.Classic == nil:
		return nil, protocol.Errorf(kerr.UnreleasedInstanceID, "Static member %s with instance id %s cannot join the group because the instance id is "+
			"owned by member %s.", r.MemberID, *r.InstanceID, static.id)
	}
	return static, nil
}

// idOf is the id of who joins: since version 1 members bring their own (KIP-1082).
func (g *group) idOf(r *kmsg.ConsumerGroupHeartbeatRequest) string {
	if r.MemberID != "" {
		return r.MemberID
	}
	return g.service.newID()
}

// admits tells why a member may not go on in the epoch that it names. In the one before its own it
// may if it has no more than it was given: the answer with its epoch was lost. Joining again it has
// nothing, and is told what it has.
func (m *groupMember) admits(r *kmsg.ConsumerGroupHeartbeatRequest) *protocol.Error {
	switch {
	case r.MemberEpoch == m.Epoch, r.MemberEpoch == member.JoinEpoch:
		return nil
	case r.MemberEpoch == m.PreviousEpoch && m.Epoch != member.StaticLeaveEpoch && owned(r.Topics).within(m.Assigned):
		return nil
	}
	return protocol.Errorf(kerr.FencedMemberEpoch, "The member has epoch %d, and the coordinator knows it by %d. The member must abandon all its partitions and rejoin.",
		r.MemberEpoch, m.Epoch)
}

// replace gives the place of a static member to one that came for it, with all that is in it.
func (g *group) replace(old *groupMember, id string) (*groupMember, []coordination.Record) {
	m := &groupMember{id: id, Metadata: old.Metadata}
	m.Assigned = old.Assigned
	to := &member.TargetAssignment{}
	if t := g.targets[old.id]; t != nil {
		to = t
	}
	return m, append(g.without(old), g.Key(targetType, id).Record(to), g.Key(currentType, id).Record(&m.CurrentAssignment))
}

// without are the records that say that somebody is no member any more.
func (g *group) without(m *groupMember) []coordination.Record {
	return []coordination.Record{g.Key(currentType, m.id).Record(nil), g.Key(targetType, m.id).Record(nil), g.Key(memberType, m.id).Record(nil)}
}

// remove takes members out: their partitions are free.
func (g *group) remove(now int64, gone ...*groupMember) *kerr.Error {
	var records []coordination.Record
	leaves := make(map[*groupMember]bool)
	for _, m := range gone {
		records, leaves[m] = append(records, g.without(m)...), true
	}
	var left []*member.Metadata
	for _, m := range g.members {
		if !leaves[m] {
			left = append(left, &m.Metadata)
		}
	}
	epoch := g.Key(epochType, "").Record(&member.GroupEpoch{Epoch: g.Epoch + 1, Hash: g.Hash})
	if err := g.WriteMemberRemovals(append(records, g.unusedRegexTombstones(left)...), epoch); err != nil {
		return err
	}
	g.metadataVersion, g.hasUnownedPartitions, g.EmptySince = 0, true, now
	return nil
}

// left has a member leave: for good, or, a static one, for as long as its session lasts. Its
// partitions wait for it then.
func (g *group) left(now int64, r *kmsg.ConsumerGroupHeartbeatRequest) (*kmsg.ConsumerGroupHeartbeatResponse, *protocol.Error) {
	m := g.members[r.MemberID]
	if r.InstanceID != nil {
		switch at := g.static[*r.InstanceID]; {
		case at == "":
			return nil, protocol.Errorf(kerr.UnknownMemberID, "Instance id %s is unknown.", *r.InstanceID)
		case at != r.MemberID:
			return nil, protocol.Errorf(kerr.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", r.MemberID, *r.InstanceID, at)
		}
	}
	if m == nil {
		return nil, protocol.Errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", r.MemberID, g.ID)
	}
	var err *kerr.Error
	if r.MemberEpoch == member.StaticLeaveEpoch && m.Instance != nil {
		away := m.CurrentAssignment
		away.Epoch, away.State, away.Revoking = member.StaticLeaveEpoch, member.Stable, nil
		if err = g.Write([]coordination.Record{g.Key(currentType, m.id).Record(&away)}); err == nil {
			m.revokeDeadline, m.nextHeartbeatAt = 0, 0
		}
	} else {
		err = g.remove(now, m)
	}
	if err != nil {
		return nil, &protocol.Error{Kafka: err}
	}
	out := r.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	id := r.MemberID
	out.MemberID, out.MemberEpoch = &id, r.MemberEpoch
	return out, nil
}
