package streams

import (
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// Surroundings are what a streams group has to know beside what it holds itself.
type Surroundings struct {
	member.RequestContext
	// Principal is who the client is.
	Principal string
	// Hidden reports whether the client may not know of a topic; nil if it may know of all.
	Hidden func(topic string) bool
	// Standbys is how many copies of a task's state are kept beside it, by the group's own settings,
	// or else the node's.
	Standbys int
	// Tags are the client tags in which members that have the state of one task are to differ.
	Tags    []string
	Warmups Warmups
	// TaskOffsetsMS is how often members tell of their states if these change. That a state is good
	// enough they tell at once; but that a task runs, and need not be given to somebody else to
	// restore it, only then.
	TaskOffsetsMS int32
}

// Reply answers a heartbeat, and tells which topics of the application are missing and to be
// made with the rights of its client, which has named them itself: -1 replicas are for the cluster
// to choose. The answer's endpoints are all of the group's: see HideEndpoints.
type Reply func(r *kmsg.StreamsGroupHeartbeatResponse, missing []kmsg.TopicInfo)

// Heartbeat takes a StreamsGroupHeartbeat request (KIP-1071): it is how members join, say
// what the application does and which tasks they have, learn which they are to have, and leave.
func (c *Groups) Heartbeat(now int64, client member.Client, r *kmsg.StreamsGroupHeartbeatRequest, ctx Surroundings, reply Reply) {
	reject := func(err *protocol.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
		out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		return out
	}
	var missing []kmsg.TopicInfo
	answer := func(out kmsg.Response) { reply(out.(*kmsg.StreamsGroupHeartbeatResponse), missing) }
	c.all.HandleRequest(r.Group, answer, reject, func() (kmsg.Response, *protocol.Error) {
		out, makes, err := c.beat(now, client, r, ctx)
		if makes {
			missing = c.group(r.Group).plan.Missing
		}
		return out, err
	})
}

// beat answers a heartbeat, and reports whether missing topics are to be made for it.
func (c *Groups) beat(now int64, client member.Client, r *kmsg.StreamsGroupHeartbeatRequest, ctx Surroundings) (out *kmsg.StreamsGroupHeartbeatResponse, makes bool, err *protocol.Error) {
	if err := refused(r); err != nil {
		return nil, false, err
	}
	g, err := c.groupFor(now, r)
	if err != nil {
		return nil, false, err
	}
	if r.MemberEpoch < 0 {
		out, err = g.left(now, r)
		return out, false, err
	}
	m, joined, err := g.welcome(r)
	if err != nil {
		return nil, false, err
	}
	says := workOf(r)
	g.there(now, m, says, ctx.SessionTimeoutMS)
	g.gather(now)
	had := m.working
	said := m.streamer.heard(client.WithTruncatedID(), r)
	if err := g.updateMemberAndTopology(m, said, joined, r.Topology, ctx); err != nil {
		return nil, false, err
	}
	m = g.members[m.id]
	m.Touch(now, ctx.SessionTimeoutMS)
	if makes, err = g.makes(m, r.Topology, ctx.Principal, client.Host); err != nil {
		return nil, false, err
	}
	g.listen(m, r)
	if err := g.advance(now, m, says, ctx); err != nil {
		return nil, false, &protocol.Error{Kafka: err}
	}
	m.RenewThroughCommit(now, g.Group, nil)
	g.OnSessionRenewed(coordination.EarlierDeadline(m.revokeBy, m.ExpiresAt))
	if r.ShutdownApplication {
		g.ends = m.id
	}
	// who says that it has something else does not know what became of its last request
	full := r.MemberEpoch != m.epoch || !m.assigned.equal(had.assigned) || says != nil && !says.equal(m.assigned)
	out = g.answer(r, m, ctx, full)
	out.TopologyDescriptionRequired = r.Version >= 1 && g.asks(now, m)
	return out, makes, nil
}

// gather has a group that its first member comes to wait for more, until that time is over.
func (g *group) gather(now int64) {
	if delay := g.in.config.InitialDelay.ForGroup(g.ID); len(g.members) == 0 && delay > 0 {
		g.waits = now + delay
	}
	if now >= g.waits {
		g.waits = 0
	}
}

// advance has targets decided if it is time, and a member take its next step towards its own.
func (g *group) advance(now int64, m *worker, says *work, ctx Surroundings) *kerr.Error {
	if g.epoch > g.targeted.Epoch && g.due(now) {
		if err := g.updateTargetAssignment(now, ctx); err != nil {
			return err
		}
	}
	g.onward(now, ctx)
	next := g.next(m, says)
	if next.epoch == m.epoch && next.previous == m.previous && next.stage == m.stage && next.assigned.equal(m.assigned) && next.revoking.equal(m.revoking) {
		return nil
	}
	if err := g.Write([]coordination.Record{g.Key(currentType, m.id).Record(&next)}); err != nil {
		return err
	}
	m.watch(now)
	return nil
}

// due reports whether tasks are given out now, or a little later, so that members that come
// together make one assignment. While nobody does anything there is nothing to wait for, once there
// is something to do.
func (g *group) due(now int64) bool {
	last := g.targeted
	return last.Epoch == 0 || g.in.config.AssignmentInterval.HasElapsed(g.ID, last.Timestamp, now) || g.canAssignTasks() && g.hasNoActiveTargets()
}

// answer tells a member its epoch, how the group is and, if it is to know, which tasks it has. Who
// waits for something asks again sooner.
func (g *group) answer(r *kmsg.StreamsGroupHeartbeatRequest, m *worker, ctx Surroundings, full bool) *kmsg.StreamsGroupHeartbeatResponse {
	out := r.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	out.MemberID, out.MemberEpoch, out.HeartbeatIntervalMillis = m.id, m.epoch, int32(ctx.HeartbeatIntervalMS)
	if g.waits != 0 || len(g.plan.Missing) > 0 || m.stage == member.Unreleased || m.epoch < g.epoch && m.stage == member.Stable {
		out.HeartbeatIntervalMillis = int32(min(ctx.HeartbeatIntervalMS, max(member.MinHeartbeatIntervalMS, int64(len(g.members)))))
	}
	out.AcceptableRecoveryLag, out.AcceptableRecoveryLagLegacy = ctx.Warmups.Lag, int32(min(ctx.Warmups.Lag, math.MaxInt32))
	out.TaskOffsetIntervalMillis = ctx.TaskOffsetsMS
	out.Status = g.statuses(m, ctx)
	if full {
		out.ActiveTasks, out.StandbyTasks, out.WarmupTasks = m.assigned[active].wire(), m.assigned[standby].wire(), m.assigned[warmup].wire()
	}
	g.locate(ctx.Topics)
	if out.EndpointInformationEpoch = g.where.epoch; r.EndpointInformationEpoch != g.where.epoch {
		out.PartitionsByUserEndpoint = g.where.all
	}
	return out
}

// statuses tell a member what is with its group beside errors.
func (g *group) statuses(m *worker, ctx Surroundings) (all []kmsg.StreamsGroupHeartbeatResponseStatus) {
	say := func(s topology.Status, detail string, args ...any) {
		all = append(all, kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: int8(s), StatusDetail: fmt.Sprintf(detail, args...)})
	}
	if m.topologyEpoch < g.shape.Epoch {
		say(topology.StaleTopology, "The member's topology epoch %d is behind the group's topology epoch %d.", m.topologyEpoch, g.shape.Epoch)
	}
	if !g.plan.Ready() {
		say(g.plan.Status, "%s", g.unready(ctx.Hidden))
	}
	if g.ends != "" {
		say(topology.ShutdownApplication, "Streams group member %s encountered a fatal error and requested a shutdown for the entire application.", g.ends)
	}
	if without := m.without(ctx.Tags); len(without) > 0 {
		say(topology.MissingClientTags, "Missing required client tags for rack-aware standby assignment: %s. "+
			"Configure them via 'client.tag.<tagKey>' in your Streams config.", strings.Join(without, ", "))
	}
	if g.waits != 0 {
		say(topology.AssignmentDelayed, "Assignment delayed due to the configured initial rebalance delay.")
	}
	return all
}

// heard is what a member says of itself after a heartbeat: what it leaves out is as before.
func (v *streamer) heard(client member.Client, r *kmsg.StreamsGroupHeartbeatRequest) *streamer {
	said := *v
	said.clientID, said.clientHost = client.ID, client.Host
	if r.InstanceID != nil {
		said.instance = r.InstanceID
	}
	if r.RackID != nil {
		said.rack = r.RackID
	}
	if r.RebalanceTimeoutMillis != -1 {
		said.rebalanceMS = r.RebalanceTimeoutMillis
	}
	if r.Topology != nil {
		said.topologyEpoch = r.Topology.Epoch
	}
	if r.ProcessID != nil {
		said.process = *r.ProcessID
	}
	if r.UserEndpoint != nil {
		said.endpoint = r.UserEndpoint
	}
	if r.ClientTags != nil {
		said.tags = r.ClientTags
	}
	return &said
}
