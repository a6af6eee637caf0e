package consumer

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// This file takes requests of the classic protocol for a group of any kind. Members of a
// consumer group may use it while the group's clients are brought from one protocol to the other:
// the coordinator assigns, and what a member is to have it is told as if a leader had.

// JoinAny is Join for a group of any kind. One that was of consumers, or of an application, becomes
// classic when it has no members; its offsets stay. waits is as classic.Groups has it.
func (c *Service) JoinAny(now int64, client member.Client, r *kmsg.JoinGroupRequest, ctx func() member.RequestContext, reply coordination.Reply) (waits bool) {
	g := c.lookupOrDowngrade(now, r.Group)
	kind := c.manager.Membership(r.Group)
	if kind != nil && (g != nil || kind.Type() == offsets.Streams) && kind.IsEmpty() {
		switch err := c.manager.DeleteMembership(r.Group); {
		case err == nil:
			g = nil
		case g == nil:
			reply(classic.JoinErrorResponse(r, r.MemberID, err))
			return false
		}
	}
	if g == nil {
		return c.classic.Join(now, client, r, reply)
	}
	reject := func(id string, err *kerr.Error) { reply(classic.JoinErrorResponse(r, id, err)) }
	reply = c.manager.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response { return classic.JoinErrorResponse(r, r.MemberID, err) })
	id := r.MemberID
	if id == "" {
		id = client.WithTruncatedID().ID + "-" + c.newID()
	}
	updated, says, err := g.reader(client, r, ctx().Topics)
	switch {
	case err != nil:
		reject(r.MemberID, err)
	case r.MemberID == "" && r.InstanceID == nil && r.Version >= 4:
		reject(id, kerr.MemberIDRequired)
	default:
		if err := g.joinClassic(now, id, r, updated, says, ctx(), reply); err != nil {
			reject(r.MemberID, err)
		}
	}
	return false // members wait for the coordinator at most
}

// reader is what a member says by the classic protocol: what it reads, and what it has.
func (g *group) reader(client member.Client, r *kmsg.JoinGroupRequest, topics offsets.TopicLookup) (*member.Metadata, owned, *kerr.Error) {
	if err := g.service.classic.ValidateJoin(r); err != nil {
		return nil, nil, err
	}
	protocols := classic.CloneUniqueProtocols(r.Protocols)
	if g.service.config.DisableMixedGroups || r.ProtocolType != classic.ConsumerType || len(protocols) == 0 || !g.shares(r.MemberID, protocols) {
		return nil, nil, kerr.InconsistentGroupProtocol
	}
	var is kmsg.ConsumerMemberMetadata
	if err := is.ReadFrom(protocols[0].Metadata); err != nil || len(is.Topics) > member.MaxSubscribedTopics {
		return nil, nil, kerr.InconsistentGroupProtocol
	}
	updated := &member.Metadata{Instance: r.InstanceID, Rack: is.Rack, ClientID: client.WithTruncatedID().ID, ClientHost: client.Host, Topics: member.SortedUnique(is.Topics)}
	if updated.RebalanceMS = r.RebalanceTimeoutMillis; r.Version == 0 || updated.RebalanceMS < 0 {
		updated.RebalanceMS = r.SessionTimeoutMillis
	}
	updated.Classic = &member.ClassicMetadata{SessionMS: r.SessionTimeoutMillis}
	for _, p := range protocols {
		updated.Classic.Protocols = append(updated.Classic.Protocols, member.ClassicProtocol{Name: p.Name, Metadata: p.Metadata})
	}
	says := owned{}
	for _, t := range is.OwnedPartitions {
		if id, n := topics(t.Topic); n > 0 {
			says = append(says, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: id, Partitions: t.Partitions})
		}
	}
	return updated, says, nil
}

// shares reports whether one of the protocols is also that of all others who use the classic
// protocol, as they may be the only ones again.
func (g *group) shares(id string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	votes, others := make(map[string]int), 0
	for _, m := range g.members {
		if m.Classic == nil || m.id == id {
			continue
		}
		others++
		for _, p := range m.Classic.Protocols {
			votes[p.Name]++
		}
	}
	for _, p := range protocols {
		if votes[p.Name] == others {
			return true
		}
	}
	return false
}

// joinClassic lets a member in, or on, which then asks for its assignment.
func (g *group) joinClassic(now int64, id string, r *kmsg.JoinGroupRequest, updated *member.Metadata, says owned, ctx member.RequestContext, reply coordination.Reply) *kerr.Error {
	m, joined := g.members[id], []coordination.Record(nil)
	if r.InstanceID != nil {
		static := g.members[g.static[*r.InstanceID]]
		switch {
		case r.MemberID != "" && static == nil:
			return kerr.UnknownMemberID
		case r.MemberID != "" && static.id != id:
			return kerr.FencedInstanceID
		case static != nil && static.id != id:
			m, joined = g.replace(static, id)
		}
	}
	if m == nil {
		if len(g.members) >= g.service.config.MaxSize {
			return kerr.GroupMaxSizeReached
		}
		m, joined = &groupMember{id: id}, []coordination.Record{}
	}
	g.there(now, m, says, int64(r.SessionTimeoutMillis))
	if err := g.updateSubscription(now, m, updated, joined, ctx); err != nil {
		return err.Kafka
	}
	m = g.members[id]
	m.Touch(now, int64(r.SessionTimeoutMillis))
	if err := g.reconcileMember(now, m, says, ctx); err != nil {
		return err
	}
	m.RenewThroughCommit(now, g.Group, &m.joinDeadline)
	m.joinDeadline = now + int64(m.RebalanceMS) // or else it has to ask for what it is to have
	out := r.ResponseKind().(*kmsg.JoinGroupResponse)
	protocol, kind := m.Classic.Protocols[0].Name, classic.ConsumerType
	out.MemberID, out.Generation, out.Protocol, out.ProtocolType = id, m.Epoch, &protocol, &kind
	out.Members = []kmsg.JoinGroupResponseMember{}
	reply(out)
	return nil
}

// byClassic finds a member that uses the classic protocol and names its epoch as the generation.
func (g *group) byClassic(id string, instance *string, generation int32) (*groupMember, *kerr.Error) {
	if err := member.ValidateInstanceID(g.static, instance, id); err != nil {
		return nil, err
	}
	m := g.members[id]
	switch {
	case m == nil || m.Classic == nil:
		return nil, kerr.UnknownMemberID
	case generation != m.Epoch:
		return nil, kerr.IllegalGeneration
	}
	return m, nil
}

// behindTarget reports whether a member has to join again: there is another target, it has to give
// something up, or what it waited for is free.
func (g *group) behindTarget(m *groupMember) bool {
	if m.Epoch < g.Epoch || m.State == member.Unrevoked {
		return true
	}
	next := g.next(m, nil)
	return m.State == member.Unreleased && !next.Equal(&m.CurrentAssignment)
}

// callBack has a member join again, within the time that it gave itself.
func (m *groupMember) callBack(now int64) *kerr.Error {
	if m.joinDeadline == 0 {
		m.joinDeadline = now + int64(m.RebalanceMS)
	}
	return kerr.RebalanceInProgress
}

// HeartbeatAny is Heartbeat for a group of any kind.
func (c *Service) HeartbeatAny(now int64, r *kmsg.HeartbeatRequest, ctx func() member.RequestContext, reply coordination.Reply) {
	g := c.lookupOrDowngrade(now, r.Group)
	if g == nil {
		c.classic.Heartbeat(now, r, reply)
		return
	}
	answer := func(err *kerr.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.HeartbeatResponse)
		if err != nil {
			out.ErrorCode = err.Code
		}
		return out
	}
	reply = c.manager.BeginRequest(r.Group, reply, answer)
	m, err := g.byClassic(r.MemberID, r.InstanceID, r.Generation)
	if err == nil {
		m.RenewThroughCommit(now, g.Group, &m.joinDeadline)
		updated := m.Metadata
		if refused := g.updateSubscription(now, m, &updated, nil, ctx()); refused != nil {
			err = refused.Kafka
		} else if g.behindTarget(m) {
			err = m.callBack(now)
		}
	}
	reply(answer(err))
}

// SyncAny is Sync for a group of any kind. waits is as classic.Groups has it.
func (c *Service) SyncAny(now int64, r *kmsg.SyncGroupRequest, reply coordination.Reply) (waits bool) {
	g := c.lookupOrDowngrade(now, r.Group)
	if g == nil {
		return c.classic.Sync(now, r, reply)
	}
	reject := func(err *kerr.Error) { reply(classic.SyncErrorResponse(r, err)) }
	reply = c.manager.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response { return classic.SyncErrorResponse(r, err) })
	m, err := g.byClassic(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case err != nil:
		reject(err)
	case r.ProtocolType != nil && *r.ProtocolType != classic.ConsumerType, r.Protocol != nil && *r.Protocol != m.Classic.Protocols[0].Name:
		reject(kerr.InconsistentGroupProtocol)
	case m.Epoch < g.Epoch && m.State != member.Unrevoked, g.metadataVersion == 0:
		// There is another target; who has to give something up is told what it keeps first. Or what the
		// topics are called is not known here yet.
		m.RenewThroughCommit(now, g.Group, &m.joinDeadline)
		reject(m.callBack(now))
	default:
		m.joinDeadline = 0
		m.RenewThroughCommit(now, g.Group, &m.joinDeadline)
		out := r.ResponseKind().(*kmsg.SyncGroupResponse)
		out.Protocol, out.ProtocolType, out.MemberAssignment = r.Protocol, r.ProtocolType, g.toldClassic(m)
		reply(out)
	}
	return false
}

// toldClassic is what a member has, as a leader would have written it.
func (g *group) toldClassic(m *groupMember) []byte {
	names := make(map[[16]byte]string)
	for name, id := range g.topicIDs {
		names[id] = name
	}
	out := kmsg.NewConsumerMemberAssignment()
	for _, t := range m.Assigned {
		if name := names[t.Topic]; name != "" {
			out.Topics = append(out.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: t.Indexes})
		}
	}
	return out.AppendTo(nil)
}

// LeaveAny is Leave for a group of any kind.
func (c *Service) LeaveAny(now int64, r *kmsg.LeaveGroupRequest, reply coordination.Reply) {
	g := c.lookupOrDowngrade(now, r.Group)
	if g == nil {
		c.classic.Leave(now, r, reply)
		return
	}
	reject := func(err *kerr.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.LeaveGroupResponse)
		out.ErrorCode = err.Code
		return out
	}
	reply = c.manager.BeginRequest(r.Group, reply, reject)
	out := r.ResponseKind().(*kmsg.LeaveGroupResponse)
	if r.Version < 3 {
		if err := g.leaveClassic(now, r.MemberID, nil); err != nil {
			out.ErrorCode = err.Code
		}
	}
	for _, m := range r.Members {
		answer := kmsg.NewLeaveGroupResponseMember()
		answer.MemberID, answer.InstanceID = m.MemberID, m.InstanceID
		if err := g.leaveClassic(now, m.MemberID, m.InstanceID); err != nil {
			answer.ErrorCode = err.Code
		}
		out.Members = append(out.Members, answer)
	}
	reply(out)
}

// leaveClassic takes a member out; a static one also if an administrator names its instance only.
func (g *group) leaveClassic(now int64, id string, instance *string) *kerr.Error {
	if instance != nil {
		switch at := g.static[*instance]; {
		case at == "":
			return kerr.UnknownMemberID
		case id != "" && at != id:
			return kerr.FencedInstanceID
		default:
			id = at
		}
	}
	m := g.members[id]
	if m == nil || m.Classic == nil {
		return kerr.UnknownMemberID
	}
	return g.remove(now, m)
}
