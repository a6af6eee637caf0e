package consumer

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// getOrCreateGroup returns the consumer group for r. A join creates the group or upgrades an
// existing classic group with its members.
func (s *Service) getOrCreateGroup(
	now int64, r *kmsg.ConsumerGroupHeartbeatRequest, topics offsets.TopicLookup,
) (*group, *protocol.Error) {
	if g := s.lookupGroup(r.Group); g != nil {
		return g, nil
	}

	existing := s.manager.Membership(r.Group)
	isShareGroup := existing != nil && existing.Type() == offsets.Share
	if r.MemberEpoch != member.JoinEpoch || isShareGroup {
		return nil, protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found, or not a consumer group.", r.Group)
	}

	if existing != nil && !existing.IsEmpty() {
		old, isClassic := existing.(*classic.Group)
		if !s.manager.Writable() {
			return nil, &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
		}
		if !isClassic {
			return nil, protocol.Errorf(kerr.GroupIDNotFound, "Group %s is not a consumer group.", r.Group)
		}
		if hasAssignmentUserData(old) {
			return nil, protocol.Errorf(kerr.GroupIDNotFound,
				"Cannot upgrade classic group %s to consumer group because an unsupported custom assignor is in use. "+
					"Please refer to the documentation or switch to a default assignor before re-attempting the "+
					"upgrade.", r.Group)
		}

		if err := s.upgradeClassicGroup(now, old, topics); err != nil {
			return nil, protocol.Errorf(err,
				"Cannot upgrade classic group %s while it has its current members. Stop them before "+
					"joining with group.protocol=consumer.", r.Group)
		}
		return s.lookupGroup(r.Group), nil
	}

	base, err := s.manager.ResetOrCreateGroup(now, r.Group)
	if err != nil {
		return nil, err
	}
	return s.convertGroup(base), nil
}

// getOrCreateMember returns the sender of r, creating an unregistered member for a join.
// joinRecords is nil for an existing member, empty for a new member, and holds the transfer records
// for a static replacement.
func (g *group) getOrCreateMember(
	r *kmsg.ConsumerGroupHeartbeatRequest,
) (m *groupMember, joinRecords []coordination.Record, err *protocol.Error) {
	static, err := g.validateStaticMember(r)
	if err != nil {
		return nil, nil, err
	}
	if static != nil && static.id != r.MemberID {
		m, joinRecords = g.replaceStaticMember(static, g.memberIDForJoin(r))
		return m, joinRecords, nil
	}

	m = g.members[r.MemberID]
	switch {
	case m == nil && r.MemberEpoch != member.JoinEpoch:
		return nil, nil, protocol.Errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.",
			r.MemberID, g.ID)
	case m == nil && len(g.members) >= g.service.config.MaxSize:
		return nil, nil, protocol.Errorf(kerr.GroupMaxSizeReached,
			"The consumer group has reached its maximum capacity of %d members.", g.service.config.MaxSize)
	case m == nil:
		m = &groupMember{id: g.memberIDForJoin(r)}
		return m, []coordination.Record{}, nil
	}
	return m, nil, m.validateEpoch(r)
}

// validateStaticMember returns the current owner of the request's instance ID, or nil. It fails
// unless the sender is that member or may replace it.
func (g *group) validateStaticMember(r *kmsg.ConsumerGroupHeartbeatRequest) (*groupMember, *protocol.Error) {
	if r.InstanceID == nil {
		return nil, nil
	}
	static := g.members[g.static[*r.InstanceID]]
	isReleased := static != nil && (static.Epoch == member.StaticLeaveEpoch || static.Classic != nil)
	return static, senderOf(r).CheckInstanceOwner(g.static, isReleased)
}

// memberIDForJoin returns the client-generated member ID (version 1, KIP-1082) or generates an ID.
func (g *group) memberIDForJoin(r *kmsg.ConsumerGroupHeartbeatRequest) string {
	if r.MemberID != "" {
		return r.MemberID
	}
	return g.service.newID()
}

// validateEpoch checks the member epoch in r. After a lost response, the previous epoch is accepted
// if the reported partitions are a subset of the assignment. A rejoin is always accepted and
// receives the full assignment.
//
// The previous epoch is not accepted from a departed static member. Its delayed heartbeat would
// revive it and block its replacement.
func (m *groupMember) validateEpoch(r *kmsg.ConsumerGroupHeartbeatRequest) *protocol.Error {
	switch {
	case r.MemberEpoch == m.Epoch, r.MemberEpoch == member.JoinEpoch:
		return nil
	case r.MemberEpoch == m.PreviousEpoch && m.Epoch != member.StaticLeaveEpoch &&
		ownedPartitions(r.Topics).isSubsetOf(m.Assigned):
		return nil
	}
	return protocol.Errorf(kerr.FencedMemberEpoch,
		"Member epoch %d does not match the current epoch %d. The member must abandon all its "+
			"partitions and rejoin.",
		r.MemberEpoch, m.Epoch)
}

// replaceStaticMember returns a replacement for old with the given ID, and the records that
// transfer its assignments.
func (g *group) replaceStaticMember(old *groupMember, id string) (*groupMember, []coordination.Record) {
	m := &groupMember{id: id, Metadata: old.Metadata}
	m.Assigned = old.Assigned
	target := &member.TargetAssignment{}
	if t := g.targets[old.id]; t != nil {
		target = t
	}

	return m, append(g.memberTombstones(old), g.Key(targetType, id).Record(target),
		g.Key(currentType, id).Record(&m.CurrentAssignment))
}

// memberTombstones returns the records that delete m.
func (g *group) memberTombstones(m *groupMember) []coordination.Record {
	return g.TombstonesFor(m.id, currentType, targetType, memberType)
}

// removeMembers deletes members, releases their partitions and bumps the group epoch.
func (g *group) removeMembers(now int64, removed ...*groupMember) *kerr.Error {
	var records []coordination.Record
	leaving := make(map[*groupMember]bool)
	for _, m := range removed {
		records = append(records, g.memberTombstones(m)...)
		leaving[m] = true
	}

	var remaining []*member.Metadata
	for _, m := range g.members {
		if !leaving[m] {
			remaining = append(remaining, &m.Metadata)
		}
	}

	epoch := g.Key(epochType, "").Record(&member.GroupEpoch{Epoch: g.Epoch + 1, Hash: g.Hash})
	records = append(records, g.unusedRegexTombstones(remaining)...)
	if err := g.WriteMemberRemovals(records, epoch); err != nil {
		return err
	}

	// The stored hash still covers the subscriptions of the removed members, so the next heartbeat
	// must recompute it.
	g.metadataVersion = 0
	g.hasUnownedPartitions = true
	g.EmptySince = now
	return nil
}

// handleLeave handles a leave heartbeat. A static member that leaves temporarily retains its
// partitions until its session expires.
func (g *group) handleLeave(
	now int64, r *kmsg.ConsumerGroupHeartbeatRequest,
) (*kmsg.ConsumerGroupHeartbeatResponse, *protocol.Error) {
	if _, err := g.validateStaticMember(r); err != nil {
		return nil, err
	}

	m := g.members[r.MemberID]
	if m == nil {
		return nil, protocol.Errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", r.MemberID, g.ID)
	}

	var err *kerr.Error
	if r.MemberEpoch == member.StaticLeaveEpoch && m.Instance != nil {
		// A departed member cannot acknowledge a revocation. Completing it now releases those
		// partitions, and keeps a new coordinator from removing the member at the revocation
		// timeout.
		departed := m.CurrentAssignment
		departed.Epoch = member.StaticLeaveEpoch
		departed.State = member.Stable
		departed.Revoking = nil
		err = g.Write([]coordination.Record{g.Key(currentType, m.id).Record(&departed)})
		if err == nil {
			m.RevokeDeadline = 0
			m.nextHeartbeatAt = 0
		}
	} else {
		err = g.removeMembers(now, m)
	}
	if err != nil {
		return nil, &protocol.Error{Kafka: err}
	}

	out := r.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	id := r.MemberID
	out.MemberID = &id
	out.MemberEpoch = r.MemberEpoch
	return out, nil
}
