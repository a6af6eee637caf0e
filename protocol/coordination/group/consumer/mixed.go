package consumer

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// This file routes classic protocol requests for all group types. During a migration, a consumer
// group can have classic members. The coordinator computes their assignments and delivers them as
// if they came from a group leader.

// ClassicJoin handles JoinGroup for any group type. An empty consumer or streams group becomes a
// classic group and retains its offsets. See classic.Service.Join for the result.
func (s *Service) ClassicJoin(
	now int64, client member.Client, r *kmsg.JoinGroupRequest, ctx func() member.RequestContext,
	reply coordination.Reply,
) (pending bool) {
	g := s.lookupOrDowngrade(now, r.Group)
	existing := s.manager.Membership(r.Group)
	isConvertible := existing != nil && (g != nil || existing.Type() == offsets.Streams)
	if isConvertible && existing.IsEmpty() {
		switch err := s.manager.DeleteMembership(r.Group); {
		case err == nil:
			g = nil
		case g == nil:
			reply(classic.JoinErrorResponse(r, r.MemberID, err))
			return false
		}
	}
	if g == nil {
		return s.classic.Join(now, client, r, reply)
	}

	reject := func(id string, err *kerr.Error) { reply(classic.JoinErrorResponse(r, id, err)) }
	reply = s.manager.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response {
		return classic.JoinErrorResponse(r, r.MemberID, err)
	})

	id := r.MemberID
	if id == "" {
		id = client.WithTruncatedID().ID + "-" + s.newID()
	}

	updated, reported, err := g.parseClassicJoin(client, r, ctx().Topics)
	switch {
	case err != nil:
		reject("", err)
	case r.MemberID == "" && r.InstanceID == nil && r.Version >= 4:
		reject(id, kerr.MemberIDRequired)
	default:
		if err := g.joinClassic(now, id, r, updated, reported, ctx(), reply); err != nil {
			reject(r.MemberID, err)
		}
	}
	return false // never waits for other members
}

// parseClassicJoin validates r and extracts the member metadata and owned partitions.
func (g *group) parseClassicJoin(
	client member.Client, r *kmsg.JoinGroupRequest, topics offsets.TopicLookup,
) (*member.Metadata, ownedPartitions, *kerr.Error) {
	if err := g.service.classic.ValidateJoin(r); err != nil {
		return nil, nil, err
	}

	protocols := classic.CloneUniqueProtocols(r.Protocols)
	if g.service.config.DisableMixedGroups || r.ProtocolType != classic.ConsumerType || len(protocols) == 0 ||
		!g.supportsClassicProtocols(r.MemberID, protocols) {
		return nil, nil, kerr.InconsistentGroupProtocol
	}

	var subscription kmsg.ConsumerMemberMetadata
	if err := subscription.ReadFrom(protocols[0].Metadata); err != nil ||
		len(subscription.Topics) > member.MaxSubscribedTopics {
		return nil, nil, kerr.InconsistentGroupProtocol
	}

	joining := classic.Member{
		Instance:    r.InstanceID,
		ClientID:    client.WithTruncatedID().ID,
		ClientHost:  client.Host,
		RebalanceMS: classic.RebalanceTimeout(r),
		SessionMS:   r.SessionTimeoutMillis,
		Protocols:   protocols,
	}

	reported := ownedPartitions{}
	for _, t := range subscription.OwnedPartitions {
		if id, n := topics(t.Topic); n > 0 {
			reported = append(reported, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: id, Partitions: t.Partitions})
		}
	}
	return newClassicMetadata(&joining, &subscription), reported, nil
}

// supportsClassicProtocols reports whether all other classic members support one of protocols, as a
// later downgrade requires.
func (g *group) supportsClassicProtocols(id string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	votes := make(map[string]int)
	others := 0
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

// joinClassic adds or updates a classic member, which must then send SyncGroup.
func (g *group) joinClassic(
	now int64, id string, r *kmsg.JoinGroupRequest, updated *member.Metadata, reported ownedPartitions,
	ctx member.RequestContext, reply coordination.Reply,
) *kerr.Error {
	m := g.members[id]
	joinRecords := []coordination.Record(nil)
	if r.InstanceID != nil {
		static := g.members[g.static[*r.InstanceID]]
		switch {
		case r.MemberID != "" && static == nil:
			return kerr.UnknownMemberID
		case r.MemberID != "" && static.id != id:
			return kerr.FencedInstanceID
		case static != nil && static.id != id:
			m, joinRecords = g.replaceStaticMember(static, id)
		}
	}

	if m == nil {
		if len(g.members) >= g.service.config.MaxSize {
			return kerr.GroupMaxSizeReached
		}
		m = &groupMember{id: id}
		joinRecords = []coordination.Record{}
	}

	g.touchMember(now, m, reported, int64(r.SessionTimeoutMillis))
	if err := g.updateSubscription(now, m, updated, joinRecords, ctx); err != nil {
		return err.Kafka
	}

	// Look up the member again, as in handleHeartbeat.
	m = g.members[id]
	m.Touch(now, int64(r.SessionTimeoutMillis))
	if err := g.reconcileMember(now, m, reported, ctx); err != nil {
		return err
	}

	m.RenewThroughCommit(now, g.Group)
	m.JoinDeadline = now + int64(m.RebalanceMS) // deadline for SyncGroup

	// The response names no leader, so the client computes no assignment and proceeds to SyncGroup.
	out := r.ResponseKind().(*kmsg.JoinGroupResponse)
	protocol := m.Classic.Protocols[0].Name
	kind := classic.ConsumerType
	out.MemberID = id
	out.Generation = m.Epoch
	out.Protocol = &protocol
	out.ProtocolType = &kind
	out.Members = []kmsg.JoinGroupResponseMember{}
	reply(out)
	return nil
}

// validateClassicMember returns the classic member id if generation equals its epoch.
func (g *group) validateClassicMember(id string, instance *string, generation int32) (*groupMember, *kerr.Error) {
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

// needsRejoin reports whether m has an outdated epoch, must revoke partitions or can acquire
// released partitions.
func (g *group) needsRejoin(m *groupMember) bool {
	if m.Epoch < g.Epoch || m.State == member.Unrevoked {
		return true
	}
	next := g.nextAssignment(m, nil)
	return m.State == member.Unreleased && !next.Equal(&m.CurrentAssignment)
}

// requestRejoin starts the member's rebalance timeout if necessary and returns
// REBALANCE_IN_PROGRESS.
func (m *groupMember) requestRejoin(now int64) *kerr.Error {
	if m.JoinDeadline == 0 {
		m.JoinDeadline = now + int64(m.RebalanceMS)
	}
	return kerr.RebalanceInProgress
}

// ClassicHeartbeat handles Heartbeat for any group type.
func (s *Service) ClassicHeartbeat(
	now int64, r *kmsg.HeartbeatRequest, ctx func() member.RequestContext, reply coordination.Reply,
) {
	g := s.lookupOrDowngrade(now, r.Group)
	if g == nil {
		s.classic.Heartbeat(now, r, reply)
		return
	}

	s.classic.ServeHeartbeat(r, reply, func() *kerr.Error {
		m, err := g.validateClassicMember(r.MemberID, r.InstanceID, r.Generation)
		if err != nil {
			return err
		}
		m.RenewThroughCommit(now, g.Group)

		// The metadata is unchanged, but this call also detects topic changes such as added
		// partitions. The group has no classic leader that would do so.
		updated := m.Metadata
		if err := g.updateSubscription(now, m, &updated, nil, ctx()); err != nil {
			return err.Kafka
		}
		if g.needsRejoin(m) {
			return m.requestRejoin(now)
		}
		return nil
	})
}

// ClassicSync handles SyncGroup for any group type. See classic.Service.Sync for the result.
func (s *Service) ClassicSync(now int64, r *kmsg.SyncGroupRequest, reply coordination.Reply) (pending bool) {
	g := s.lookupOrDowngrade(now, r.Group)
	if g == nil {
		return s.classic.Sync(now, r, reply)
	}

	reject := func(err *kerr.Error) { reply(classic.SyncErrorResponse(r, err)) }
	reply = s.manager.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response {
		return classic.SyncErrorResponse(r, err)
	})

	m, err := g.validateClassicMember(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case err != nil:
		reject(err)
	case r.ProtocolType != nil && *r.ProtocolType != classic.ConsumerType,
		r.Protocol != nil && *r.Protocol != m.Classic.Protocols[0].Name:
		reject(kerr.InconsistentGroupProtocol)
	case m.Epoch < g.Epoch && m.State != member.Unrevoked, g.metadataVersion == 0:
		// Rejoin if the target changed or topic names are not resolved yet. A revoking member first
		// receives its reduced assignment.
		m.RenewThroughCommit(now, g.Group)
		reject(m.requestRejoin(now))
	default:
		m.JoinDeadline = 0
		m.RenewThroughCommit(now, g.Group)
		out := r.ResponseKind().(*kmsg.SyncGroupResponse)
		out.Protocol = r.Protocol
		out.ProtocolType = r.ProtocolType
		out.MemberAssignment = g.encodeClassicAssignment(m)
		reply(out)
	}
	return false
}

const maxClassicAssignmentVersion = 3

// encodeClassicAssignment encodes a classic member's assignment with the version of its
// subscription.
func (g *group) encodeClassicAssignment(m *groupMember) []byte {
	names := make(map[[16]byte]string)
	for name, id := range g.topicIDs {
		names[id] = name
	}

	out := kmsg.NewConsumerMemberAssignment()
	var subscription kmsg.ConsumerMemberMetadata
	if subscription.ReadFrom(m.Classic.Protocols[0].Metadata) == nil {
		out.Version = min(max(subscription.Version, 0), maxClassicAssignmentVersion)
	}

	for _, t := range m.Assigned {
		if name := names[t.Topic]; name != "" {
			out.Topics = append(out.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: t.Indexes})
		}
	}
	return out.AppendTo(nil)
}

// ClassicLeave handles LeaveGroup for any group type.
func (s *Service) ClassicLeave(now int64, r *kmsg.LeaveGroupRequest, reply coordination.Reply) {
	g := s.lookupOrDowngrade(now, r.Group)
	if g == nil {
		s.classic.Leave(now, r, reply)
		return
	}

	s.classic.ServeLeave(now, r, reply, g.leaveClassic)
}

// leaveClassic handles one LeaveGroup entry. Administrators use it to remove members of either
// protocol, and may identify a static member by instance ID alone.
func (g *group) leaveClassic(now int64, id string, instance *string) *kerr.Error {
	if instance != nil {
		switch ownerID := g.static[*instance]; {
		case ownerID == "":
			return kerr.UnknownMemberID
		case id != "" && ownerID != id:
			return kerr.FencedInstanceID
		default:
			id = ownerID
		}
	}

	m := g.members[id]
	if m == nil {
		return kerr.UnknownMemberID
	}
	return g.removeMembers(now, m)
}
