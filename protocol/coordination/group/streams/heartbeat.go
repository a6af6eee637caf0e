package streams

import (
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// HeartbeatContext extends member.RequestContext with streams settings and authorization state.
type HeartbeatContext struct {
	member.RequestContext
	// Principal is the authenticated client identity.
	Principal string
	// IsUnauthorized reports whether the client may not describe topic. It is nil if all topics are
	// authorized.
	IsUnauthorized func(topic string) bool
	// Standbys is the number of standby replicas per task, from the group override or the node
	// default.
	Standbys int
	// Tags lists the client tag keys across which a task's replicas should be spread.
	Tags    []string
	Warmups WarmupConfig
	// TaskOffsetIntervalMS is the interval at which members report changed task offsets. They
	// report a caught-up state immediately, but report only at this interval that an active task
	// has finished restoring.
	TaskOffsetIntervalMS int32
}

// Reply receives a heartbeat response and the missing internal topics. The caller must create them
// with the permissions of the client, whose own topology named them. A replication factor of -1
// selects the cluster default. The response's endpoints are unfiltered; see FilterEndpoints.
type Reply func(r *kmsg.StreamsGroupHeartbeatResponse, missing []kmsg.TopicInfo)

// Heartbeat handles a StreamsGroupHeartbeat request (KIP-1071). Members use it to join, send their
// topology, report owned tasks, receive assignments and leave.
func (svc *Service) Heartbeat(
	now int64, client member.Client, r *kmsg.StreamsGroupHeartbeatRequest, ctx HeartbeatContext, reply Reply,
) {
	reject := func(err *protocol.Error) kmsg.Response { return HeartbeatErrorResponse(r, err) }
	var missing []kmsg.TopicInfo
	respond := func(out kmsg.Response) { reply(out.(*kmsg.StreamsGroupHeartbeatResponse), missing) }
	svc.manager.HandleRequest(r.Group, respond, reject, func() (kmsg.Response, *protocol.Error) {
		out, createTopics, err := svc.handleHeartbeat(now, client, r, ctx)
		if createTopics {
			missing = svc.lookupGroup(r.Group).plan.Missing
		}
		return out, err
	})
}

// HeartbeatErrorResponse returns the response that rejects r. As in Kafka, its status list is empty instead of null.
func HeartbeatErrorResponse(r *kmsg.StreamsGroupHeartbeatRequest, err *protocol.Error) kmsg.Response {
	out := r.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	out.ErrorCode = err.Kafka.Code
	out.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
	if err.Detail != "" {
		out.ErrorMessage = protocol.Detail(err)
	}
	return out
}

// handleHeartbeat processes r and reports whether missing topics should be created on behalf of its
// client.
func (svc *Service) handleHeartbeat(
	now int64, client member.Client, r *kmsg.StreamsGroupHeartbeatRequest, ctx HeartbeatContext,
) (out *kmsg.StreamsGroupHeartbeatResponse, createTopics bool, err *protocol.Error) {
	if err := validateHeartbeat(r); err != nil {
		return nil, false, err
	}

	g, err := svc.getOrCreateGroup(now, r)
	if err != nil {
		return nil, false, err
	}
	if r.MemberEpoch < 0 {
		out, err = g.handleLeave(now, r)
		return out, false, err
	}

	m, joinRecords, err := g.getOrCreateMember(r)
	if err != nil {
		return nil, false, err
	}
	reported := reportedTasks(r)
	g.touchMember(now, m, reported, ctx.SessionTimeoutMS)
	g.updateInitialDelay(now)

	previous := m.currentAssignment
	updated := m.memberMetadata.mergeHeartbeat(client.WithTruncatedID(), r)
	if err := g.updateMemberAndTopology(m, updated, joinRecords, r.Topology, ctx); err != nil {
		return nil, false, err
	}

	// Look up the member again: for a new member, m was a temporary value, and applying its records
	// has created the registered one.
	m = g.members[m.id]
	m.Touch(now, ctx.SessionTimeoutMS)
	createTopics, err = g.shouldCreateTopics(m, r.Topology, ctx.Principal, client.Host)
	if err != nil {
		return nil, false, err
	}

	g.updateTaskOffsets(m, r)
	g.sampleRestoreProgress(now, m, ctx)
	if err := g.reconcileMember(now, m, reported, ctx); err != nil {
		return nil, false, &protocol.Error{Kafka: err}
	}

	m.RenewThroughCommit(now, g.Group)
	g.OnSessionRenewed(coordination.EarlierDeadline(m.RevokeDeadline, m.ExpiresAt))
	if r.ShutdownApplication {
		g.shutdownRequester = m.id
	}

	full := r.MemberEpoch != m.epoch || !m.assigned.equal(previous.assigned) || g.shouldResendTasks(m, reported)
	out = g.heartbeatResponse(r, m, ctx, full)
	out.TopologyDescriptionRequired = r.Version >= 1 && g.maybeRequestDescription(now, m)
	return out, createTopics, nil
}

// shouldResendTasks reports whether to repeat an unchanged assignment. A mismatch with the reported
// tasks indicates a lost response. The assignment is not repeated if a pending target assignment is
// about to replace it, unless m must revoke tasks first.
func (g *group) shouldResendTasks(m *groupMember, reported *tasksByRole) bool {
	return reported != nil && !reported.equal(m.assigned) &&
		(g.epoch == g.targetEpoch.Epoch || m.memberState == member.Unrevoked)
}

// shouldExpediteHeartbeat reports whether m awaits an assignment and needs a short heartbeat interval.
func (g *group) shouldExpediteHeartbeat(m *groupMember) bool {
	if g.plan.Status == topology.MissingSourceTopics {
		return false // Kafka Streams fails if the topics are still missing after two intervals
	}

	groupIsWaiting := g.initialDelayEnd != 0 || len(g.plan.Missing) > 0
	awaitsTarget := m.epoch < g.epoch && m.memberState == member.Stable
	return groupIsWaiting || m.memberState == member.Unreleased || awaitsTarget
}

// updateInitialDelay starts the initial rebalance delay when the first member joins and clears it
// once it has elapsed.
func (g *group) updateInitialDelay(now int64) {
	if delay := g.service.config.InitialDelay.ForGroup(g.ID); len(g.members) == 0 && delay > 0 {
		g.initialDelayEnd = now + delay
	}
	if now >= g.initialDelayEnd {
		g.initialDelayEnd = 0
	}
}

// reconcileMember recomputes the target assignment if necessary, then moves m one step toward its
// target.
func (g *group) reconcileMember(now int64, m *groupMember, reported *tasksByRole, ctx HeartbeatContext) *kerr.Error {
	if g.epoch > g.targetEpoch.Epoch && g.shouldAssignNow(now) {
		if err := g.updateTargetAssignment(now, ctx); err != nil {
			return err
		}
	}

	g.advanceWarmups(now, ctx)
	next := g.nextAssignment(m, reported)
	sameEpochs := next.epoch == m.epoch && next.previousEpoch == m.previousEpoch
	sameTasks := next.assigned.equal(m.assigned) && next.revoking.equal(m.revoking)
	if sameEpochs && sameTasks && next.memberState == m.memberState {
		return nil
	}

	if err := g.Write([]coordination.Record{g.Key(currentType, m.id).Record(&next)}); err != nil {
		return err
	}
	m.resetRevokeDeadline(now)
	return nil
}

// shouldAssignNow reports whether to compute the target assignment now. Assignments are rate
// limited to batch concurrent joins, unless tasks are available and no task is assigned.
func (g *group) shouldAssignNow(now int64) bool {
	last := g.targetEpoch
	if last.Epoch == 0 || g.service.config.AssignmentInterval.HasElapsed(g.ID, last.Timestamp, now) {
		return true
	}
	return g.canAssignTasks() && g.hasNoActiveTargets()
}

// heartbeatResponse builds a response with the member's epoch, the group status and, if full is
// set, the member's tasks. The heartbeat interval is shortened while the member awaits an
// assignment.
func (g *group) heartbeatResponse(
	r *kmsg.StreamsGroupHeartbeatRequest, m *groupMember, ctx HeartbeatContext, full bool,
) *kmsg.StreamsGroupHeartbeatResponse {
	out := r.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	out.MemberID = m.id
	out.MemberEpoch = m.epoch
	out.HeartbeatIntervalMillis = int32(ctx.HeartbeatIntervalMS)
	if g.shouldExpediteHeartbeat(m) {
		expeditedMS := max(member.MinHeartbeatIntervalMS, int64(len(g.members)))
		out.HeartbeatIntervalMillis = int32(min(ctx.HeartbeatIntervalMS, expeditedMS))
	}

	out.AcceptableRecoveryLag = ctx.Warmups.AcceptableLag
	out.AcceptableRecoveryLagLegacy = int32(min(ctx.Warmups.AcceptableLag, math.MaxInt32))
	out.TaskOffsetIntervalMillis = ctx.TaskOffsetIntervalMS
	out.Status = g.buildStatuses(m, ctx)

	if full {
		out.ActiveTasks = m.assigned[active].toTaskIDs()
		out.StandbyTasks = m.assigned[standby].toTaskIDs()
		out.WarmupTasks = m.assigned[warmup].toTaskIDs()
	}

	g.refreshEndpoints(ctx.Topics)
	out.EndpointInformationEpoch = g.endpoints.epoch
	if r.EndpointInformationEpoch != g.endpoints.epoch {
		out.PartitionsByUserEndpoint = g.endpoints.entries
	}
	return out
}

// buildStatuses returns the non-error conditions to report to m. The result is never nil, because
// clients retain their previous statuses if the list is null.
func (g *group) buildStatuses(m *groupMember, ctx HeartbeatContext) []kmsg.StreamsGroupHeartbeatResponseStatus {
	all := []kmsg.StreamsGroupHeartbeatResponseStatus{}
	addStatus := func(s topology.Status, detail string, args ...any) {
		all = append(all, kmsg.StreamsGroupHeartbeatResponseStatus{
			StatusCode: int8(s), StatusDetail: fmt.Sprintf(detail, args...),
		})
	}

	if m.topologyEpoch < g.topology.Epoch {
		addStatus(topology.StaleTopology, "The member's topology epoch %d is behind the group's topology epoch %d.",
			m.topologyEpoch, g.topology.Epoch)
	}
	if g.initialDelayEnd != 0 {
		addStatus(topology.AssignmentDelayed, "Assignment delayed due to the configured initial rebalance delay.")
	}
	if !g.plan.Ready() {
		addStatus(g.plan.Status, "%s", g.notReadyDetail(ctx.IsUnauthorized))
	}
	if g.shutdownRequester != "" {
		addStatus(topology.ShutdownApplication,
			"Streams group member %s encountered a fatal error and requested a shutdown for the entire application.",
			g.shutdownRequester)
	}
	if missing := m.missingTags(ctx.Tags); len(missing) > 0 {
		addStatus(topology.MissingClientTags, "Missing required client tags for rack-aware standby assignment: %s. "+
			"Configure them via 'client.tag.<tagKey>' in your Streams config.", strings.Join(missing, ", "))
	}
	return all
}

// mergeHeartbeat returns a copy of m updated with the fields present in r.
func (m *memberMetadata) mergeHeartbeat(client member.Client, r *kmsg.StreamsGroupHeartbeatRequest) *memberMetadata {
	updated := *m
	updated.clientID = client.ID
	updated.clientHost = client.Host

	if r.InstanceID != nil {
		updated.instance = r.InstanceID
	}
	if r.RackID != nil {
		updated.rack = r.RackID
	}
	if r.RebalanceTimeoutMillis != -1 {
		updated.rebalanceMS = r.RebalanceTimeoutMillis
	}
	if r.Topology != nil {
		updated.topologyEpoch = r.Topology.Epoch
	}
	if r.ProcessID != nil {
		updated.process = *r.ProcessID
	}
	if r.UserEndpoint != nil {
		updated.endpoint = r.UserEndpoint
	}
	if r.ClientTags != nil {
		updated.tags = r.ClientTags
	}
	return &updated
}
