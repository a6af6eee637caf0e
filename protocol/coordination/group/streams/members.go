package streams

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// getOrCreateGroup returns the streams group for r. A join creates it or converts an empty classic
// or consumer group, retaining its offsets.
func (svc *Service) getOrCreateGroup(now int64, r *kmsg.StreamsGroupHeartbeatRequest) (*group, *protocol.Error) {
	if g := svc.lookupGroup(r.Group); g != nil {
		return g, nil
	}

	existing := svc.manager.Membership(r.Group)
	inUse := existing != nil && (!existing.IsEmpty() || existing.Type() == offsets.Share)
	if r.MemberEpoch != member.JoinEpoch || inUse {
		return nil, protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found, or not a streams group.", r.Group)
	}

	base, err := svc.manager.ResetOrCreateGroup(now, r.Group)
	if err != nil {
		return nil, err
	}
	return svc.convertGroup(base), nil
}

// getOrCreateMember returns the sender of r, creating an unregistered member for a join.
// joinRecords is nil for an existing member, empty for a new member, and holds the transfer records
// for a static replacement.
func (g *group) getOrCreateMember(
	r *kmsg.StreamsGroupHeartbeatRequest,
) (m *groupMember, joinRecords []coordination.Record, err *protocol.Error) {
	m, joinRecords, err = g.maybeReplaceStaticMember(r)
	if m != nil || err != nil {
		return m, joinRecords, err
	}

	m = g.members[r.MemberID]
	switch {
	case m == nil && r.MemberEpoch != member.JoinEpoch:
		return nil, nil, protocol.Errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.",
			r.MemberID, g.ID)
	case m == nil && len(g.members) >= g.service.config.MaxSize:
		return nil, nil, protocol.Errorf(kerr.GroupMaxSizeReached,
			"The streams group has reached its maximum capacity of %d members.", g.service.config.MaxSize)
	case m == nil:
		return &groupMember{id: r.MemberID}, []coordination.Record{}, nil
	case r.MemberEpoch == m.epoch, r.MemberEpoch == member.JoinEpoch:
		return m, nil, nil
	case r.MemberEpoch == m.previousEpoch && m.epoch != member.StaticLeaveEpoch &&
		reportedTasks(r).isSubsetOf(m.assigned):
		// The member may have missed the response with its current epoch.
		return m, nil, nil
	}

	relation := "smaller"
	if r.MemberEpoch > m.epoch {
		relation = "greater"
	}
	return nil, nil, protocol.Errorf(kerr.FencedMemberEpoch, // Kafka's message
		"The streams group member has a %s member epoch (%d) than the one known by the group coordinator (%d). "+
			"The member must abandon all its partitions and rejoin.", relation, r.MemberEpoch, m.epoch)
}

// maybeReplaceStaticMember validates the instance ID in r. If the sender replaces a departed static
// member, it returns the new member and the records that transfer the assignments. Otherwise m is
// nil.
func (g *group) maybeReplaceStaticMember(
	r *kmsg.StreamsGroupHeartbeatRequest,
) (m *groupMember, joinRecords []coordination.Record, err *protocol.Error) {
	if r.InstanceID == nil {
		return nil, nil, nil
	}

	previous := g.members[g.static[*r.InstanceID]]
	isReleased := previous != nil && previous.epoch == member.StaticLeaveEpoch
	err = senderOf(r).CheckInstanceOwner(g.static, isReleased)
	if err != nil || previous == nil || previous.id == r.MemberID {
		return nil, nil, err
	}

	m = &groupMember{id: r.MemberID, memberMetadata: previous.memberMetadata}
	m.assigned = previous.assigned

	// Interim targets are not in the records below. Without its predecessor's, the member would
	// move to its final target while the others still follow the interim plan.
	if next, ok := g.interim[previous.id]; ok {
		g.AdjustMemory(next.size() - g.interim[m.id].size())
		g.interim[m.id] = next
	}

	return m, append(g.memberTombstones(previous.id),
		g.Key(targetType, m.id).Record(&targetAssignment{g.targets[previous.id]}),
		g.Key(currentType, m.id).Record(&m.currentAssignment)), nil
}

// removeMembers deletes members, releases their tasks and bumps the group epoch.
func (g *group) removeMembers(now int64, removed ...*groupMember) *kerr.Error {
	var records []coordination.Record
	for _, m := range removed {
		records = append(records, g.memberTombstones(m.id)...)
	}

	after := g.groupEpoch
	after.epoch++
	if err := g.WriteMemberRemovals(records, g.Key(epochType, "").Record(&after)); err != nil {
		return err
	}

	g.EmptySince = now
	if len(g.members) == 0 {
		g.shutdownRequester = ""
		g.initialDelayEnd = 0
		g.descriptionRequest = descriptionRequest{refresh: true}
	}
	return nil
}

// handleLeave handles a leave heartbeat. A static member that leaves temporarily retains its tasks
// until its session expires.
func (g *group) handleLeave(
	now int64, r *kmsg.StreamsGroupHeartbeatRequest,
) (*kmsg.StreamsGroupHeartbeatResponse, *protocol.Error) {
	m := g.members[r.MemberID]
	if r.InstanceID != nil && g.static[*r.InstanceID] != "" {
		if err := senderOf(r).CheckInstanceOwner(g.static, false); err != nil {
			return nil, err
		}
	}
	if m == nil {
		return nil, protocol.Errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", r.MemberID, g.ID)
	}

	var err *kerr.Error
	if r.MemberEpoch == member.StaticLeaveEpoch && m.instance != nil {
		departed := m.currentAssignment
		departed.epoch = member.StaticLeaveEpoch
		departed.memberState = member.Stable
		departed.revoking = tasksByRole{}
		err = g.Write([]coordination.Record{g.Key(currentType, m.id).Record(&departed)})
		if err == nil {
			m.RevokeDeadline = 0
		}
	} else {
		err = g.removeMembers(now, m)
	}
	if err != nil {
		return nil, &protocol.Error{Kafka: err}
	}

	if r.ShutdownApplication && !g.IsEmpty() {
		g.shutdownRequester = m.id
	}

	out := r.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	out.MemberID = r.MemberID
	out.MemberEpoch = r.MemberEpoch
	return out, nil
}

// sortedMembers returns the members in order of their ids.
func (g *group) sortedMembers() []*groupMember {
	all := make([]*groupMember, 0, len(g.members))
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		all = append(all, g.members[id])
	}
	return all
}
