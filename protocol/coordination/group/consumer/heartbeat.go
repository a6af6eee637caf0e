package consumer

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Heartbeat handles a ConsumerGroupHeartbeat request (KIP-848). Members use it to join, update
// subscriptions, report owned partitions, receive assignments and leave.
func (s *Service) Heartbeat(
	now int64, client member.Client, r *kmsg.ConsumerGroupHeartbeatRequest, ctx member.RequestContext,
	reply coordination.Reply,
) {
	reject := func(err *protocol.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		out.ErrorCode = err.Kafka.Code
		out.ErrorMessage = protocol.Detail(err)
		return out
	}
	s.manager.HandleRequest(r.Group, reply, reject, func() (kmsg.Response, *protocol.Error) {
		return s.handleHeartbeat(now, client, r, ctx)
	})
}

// handleHeartbeat updates the group in up to three steps, which write the member's metadata with
// the group epoch, the target assignment, and the member's current assignment.
//
// Each write is applied before the next step runs, so every step reads the ordinary group state. A
// single write would require decisions on unapplied state, and thus a second copy of the group's
// query logic. In return, each write must leave a state from which a later heartbeat can continue,
// possibly at a new coordinator (ADR 18).
func (s *Service) handleHeartbeat(
	now int64, client member.Client, r *kmsg.ConsumerGroupHeartbeatRequest, ctx member.RequestContext,
) (*kmsg.ConsumerGroupHeartbeatResponse, *protocol.Error) {
	if err := s.validateHeartbeat(r); err != nil {
		return nil, err
	}

	g, err := s.getOrCreateGroup(now, r, ctx.Topics)
	if err != nil {
		return nil, err
	}
	if r.MemberEpoch < 0 {
		return g.handleLeave(now, r)
	}

	m, joined, err := g.getOrCreateMember(r)
	if err != nil {
		return nil, err
	}
	g.touchMember(now, m, r.Topics, ctx.SessionTimeoutMS)
	m.connection = max(m.connection, client.Connection)

	updated := mergeHeartbeatMetadata(&m.Metadata, client.WithTruncatedID(), r)
	previous := m.CurrentAssignment
	if err := g.updateSubscription(now, m, updated, joined, ctx); err != nil {
		return nil, err
	}

	// Look up the member again: for a new member, m was a temporary value, and applying its records
	// has created the registered one.
	m = g.members[m.id]
	m.Touch(now, ctx.SessionTimeoutMS)
	m.connection = max(m.connection, client.Connection)
	if err := g.reconcileMember(now, m, r.Topics, ctx); err != nil {
		return nil, &protocol.Error{Kafka: err}
	}

	m.RenewThroughCommit(now, g.Group)
	// A full request indicates a join or a lost response, so it needs the full assignment.
	hasSubscription := r.SubscribedTopicNames != nil || r.SubscribedTopicRegex != nil
	hasAllFields := r.RebalanceTimeoutMillis != -1 && r.Topics != nil && hasSubscription
	isFullRequest := r.MemberEpoch == member.JoinEpoch || hasAllFields
	sendAssignment := isFullRequest || r.MemberEpoch != m.Epoch || !m.Assigned.Equal(previous.Assigned)

	out := g.heartbeatResponse(r, m, sendAssignment)
	out.HeartbeatIntervalMillis = g.scheduleNextHeartbeat(now, m, joined != nil, ctx.HeartbeatIntervalMS)
	g.OnSessionRenewed(m.NextDeadline())
	return out, nil
}

// reconcileMember recomputes the target assignment if necessary, then moves m one step toward its
// target.
func (g *group) reconcileMember(
	now int64, m *groupMember, reported ownedPartitions, ctx member.RequestContext,
) *kerr.Error {
	m.nextHeartbeatAt = now
	if g.Epoch > g.targetEpoch.Epoch && g.shouldAssignNow(now, m) {
		if err := g.updateTargetAssignment(now, ctx); err != nil {
			return err
		}
	}

	next := g.nextAssignment(m, reported)
	if next.Equal(&m.CurrentAssignment) {
		return nil
	}

	if err := g.Write([]coordination.Record{g.Key(currentType, m.id).Record(&next)}); err != nil {
		return err
	}
	g.resetRevokeDeadline(now, m)
	return nil
}

// shouldAssignNow reports whether to compute the target assignment now. Assignments are rate
// limited to batch concurrent joins. Unowned partitions bypass the limit at most once per interval;
// this call records that use.
func (g *group) shouldAssignNow(now int64, m *groupMember) bool {
	elapsed := func(since int64) bool { return g.service.config.AssignmentInterval.HasElapsed(g.ID, since, now) }
	switch {
	case elapsed(g.targetEpoch.Timestamp), g.targetEpoch.Epoch == 0:
		return true
	case m.Classic != nil: // it would rejoin repeatedly while waiting
		return true
	case g.hasUnownedPartitions && elapsed(g.lastExpeditedAt):
		g.lastExpeditedAt = now
		return true
	}
	return false
}

// scheduleNextHeartbeat records when m is expected next and returns its heartbeat interval in
// milliseconds. The interval is shorter for members awaiting partitions and for new members, since
// more joins usually follow.
func (g *group) scheduleNextHeartbeat(now int64, m *groupMember, joined bool, intervalMS int64) int32 {
	awaitsTarget := m.Epoch < g.Epoch && m.State == member.Stable
	switch {
	case joined || m.State == member.Unreleased || awaitsTarget:
		// Limit the group to about 1,000 expedited heartbeats per second.
		intervalMS = min(intervalMS, max(member.MinHeartbeatIntervalMS, int64(len(g.members))))
	case len(g.members) > 1:
		intervalMS = staggeredInterval(now, m.id, intervalMS)
	}

	m.nextHeartbeatAt = now + intervalMS
	return int32(intervalMS)
}

// heartbeatResponse builds a response with the member's epoch and, if full is set, its assignment.
func (g *group) heartbeatResponse(
	r *kmsg.ConsumerGroupHeartbeatRequest, m *groupMember, full bool,
) *kmsg.ConsumerGroupHeartbeatResponse {
	out := r.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	id := m.id
	out.MemberID = &id
	out.MemberEpoch = m.Epoch
	if !full {
		return out
	}

	assignment := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
	assignment.Topics = []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}
	for _, t := range m.Assigned {
		topic := kmsg.NewConsumerGroupHeartbeatResponseAssignmentTopic()
		topic.TopicID = t.Topic
		topic.Partitions = t.Indexes
		assignment.Topics = append(assignment.Topics, topic)
	}
	out.Assignment = &assignment
	return out
}

// mergeHeartbeatMetadata returns a copy of v updated with the fields present in r.
func mergeHeartbeatMetadata(
	v *member.Metadata, client member.Client, r *kmsg.ConsumerGroupHeartbeatRequest,
) *member.Metadata {
	updated := *v
	updated.ClientID = client.ID
	updated.ClientHost = client.Host
	updated.Classic = nil

	for _, s := range []struct{ current, new **string }{
		{&updated.Instance, &r.InstanceID}, {&updated.Rack, &r.RackID}, {&updated.Regex, &r.SubscribedTopicRegex},
		{&updated.Assignor, &r.ServerAssignor},
	} {
		if *s.new != nil {
			*s.current = *s.new
		}
	}
	if updated.Regex != nil && *updated.Regex == "" {
		updated.Regex = nil
	}

	if r.RebalanceTimeoutMillis != -1 {
		updated.RebalanceMS = r.RebalanceTimeoutMillis
	}
	if r.SubscribedTopicNames != nil {
		updated.Topics = member.SortedUnique(r.SubscribedTopicNames)
	}
	return &updated
}
