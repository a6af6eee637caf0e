package streams

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// groupFor returns the group that a heartbeat is for. Who joins makes it, also of one of another
// kind that nobody is in; offsets that were committed for that stay.
func (c *Groups) groupFor(now int64, r *kmsg.StreamsGroupHeartbeatRequest) (*group, *protocol.Error) {
	if g := c.group(r.Group); g != nil {
		return g, nil
	}
	if kind := c.all.Membership(r.Group); r.MemberEpoch != member.JoinEpoch || kind != nil && (!kind.IsEmpty() || kind.Type() == offsets.Share) {
		return nil, protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found, or not a streams group.", r.Group)
	}
	in, err := c.all.ResetOrCreateGroup(now, r.Group)
	if err != nil {
		return nil, err
	}
	return c.turn(in), nil
}

// welcome finds the member that a heartbeat is of, or makes one that joins. Then joined says what
// has to be written for it beside what it says of itself; it is nil for who was a member before.
func (g *group) welcome(r *kmsg.StreamsGroupHeartbeatRequest) (m *worker, joined []coordination.Record, err *protocol.Error) {
	if m, joined, err = g.instance(r); m != nil || err != nil {
		return m, joined, err
	}
	m = g.members[r.MemberID]
	switch {
	case m == nil && r.MemberEpoch != member.JoinEpoch:
		return nil, nil, protocol.Errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", r.MemberID, g.ID)
	case m == nil && len(g.members) >= g.in.config.MaxSize:
		return nil, nil, protocol.Errorf(kerr.GroupMaxSizeReached, "The streams group has reached its maximum capacity of %d members.", g.in.config.MaxSize)
	case m == nil:
		return &worker{id: r.MemberID}, []coordination.Record{}, nil
	case r.MemberEpoch == m.epoch, r.MemberEpoch == member.JoinEpoch, r.MemberEpoch == m.previous && m.epoch != member.StaticLeaveEpoch && workOf(r).within(m.assigned):
		return m, nil, nil
	}
	return nil, nil, protocol.Errorf(kerr.FencedMemberEpoch, "The streams group member has epoch %d, and the coordinator knows it by %d. "+
		"The member must abandon all its tasks and rejoin.", r.MemberEpoch, m.epoch)
}

// instance gives who comes as a static member the place of the one before; nil if it is not one, or
// the same.
func (g *group) instance(r *kmsg.StreamsGroupHeartbeatRequest) (m *worker, joined []coordination.Record, err *protocol.Error) {
	if r.InstanceID == nil {
		return nil, nil, nil
	}
	switch was := g.members[g.static[*r.InstanceID]]; {
	case was == nil && r.MemberEpoch != member.JoinEpoch:
		return nil, nil, protocol.Errorf(kerr.UnknownMemberID, "Instance id %s is unknown.", *r.InstanceID)
	case was == nil, was.id == r.MemberID:
		return nil, nil, nil
	case r.MemberEpoch != member.JoinEpoch:
		return nil, nil, protocol.Errorf(kerr.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", r.MemberID, *r.InstanceID, was.id)
	case was.epoch != member.StaticLeaveEpoch:
		return nil, nil, protocol.Errorf(kerr.UnreleasedInstanceID, "Static member %s with instance id %s cannot join the group because the instance id is "+
			"owned by member %s.", r.MemberID, *r.InstanceID, was.id)
	default:
		m = &worker{id: r.MemberID, streamer: was.streamer}
		m.assigned = was.assigned
		if next, ok := g.interim[was.id]; ok {
			g.AdjustMemory(next.size() - g.interim[m.id].size())
			g.interim[m.id] = next
		}
		return m, append(g.without(was.id), g.Key(targetType, m.id).Record(&workTarget{g.targets[was.id]}), g.Key(currentType, m.id).Record(&m.working)), nil
	}
}

// remove takes members out: their tasks are free.
func (g *group) remove(now int64, removed ...*worker) *kerr.Error {
	var records []coordination.Record
	for _, m := range removed {
		records = append(records, g.without(m.id)...)
	}
	after := g.groupEpoch
	after.epoch++
	if err := g.WriteMemberRemovals(records, g.Key(epochType, "").Record(&after)); err != nil {
		return err
	}
	if g.EmptySince = now; len(g.members) == 0 {
		g.ends, g.waits, g.asking = "", 0, asking{anew: true}
	}
	return nil
}

// left has a member leave: for good, or, a static one, for as long as its session lasts.
func (g *group) left(now int64, r *kmsg.StreamsGroupHeartbeatRequest) (*kmsg.StreamsGroupHeartbeatResponse, *protocol.Error) {
	m := g.members[r.MemberID]
	if r.InstanceID != nil {
		if at := g.static[*r.InstanceID]; at != "" && at != r.MemberID {
			return nil, protocol.Errorf(kerr.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", r.MemberID, *r.InstanceID, at)
		}
	}
	if m == nil {
		return nil, protocol.Errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", r.MemberID, g.ID)
	}
	var err *kerr.Error
	if r.MemberEpoch == member.StaticLeaveEpoch && m.instance != nil {
		away := m.working
		away.epoch, away.stage, away.revoking = member.StaticLeaveEpoch, member.Stable, work{}
		if err = g.Write([]coordination.Record{g.Key(currentType, m.id).Record(&away)}); err == nil {
			m.revokeBy = 0
		}
	} else {
		err = g.remove(now, m)
	}
	if err != nil {
		return nil, &protocol.Error{Kafka: err}
	}
	out := r.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	out.MemberID, out.MemberEpoch = r.MemberID, r.MemberEpoch
	return out, nil
}

// inOrder returns the members in order of their ids.
func (g *group) inOrder() []*worker {
	all := make([]*worker, 0, len(g.members))
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		all = append(all, g.members[id])
	}
	return all
}
