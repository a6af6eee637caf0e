package classic

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Sync takes a SyncGroup request (KIP-559). It reports whether the answer waits for the leader's:
// hardly anything of the request is kept for that.
func (c *Groups) Sync(now int64, r *kmsg.SyncGroupRequest, reply coordination.Reply) (waits bool) {
	w := &waiting{request: r, reply: c.all.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response { return RefuseSync(r, err) })}
	c.sync(now, w, r)
	return !w.answered
}

func (c *Groups) sync(now int64, w *waiting, r *kmsg.SyncGroupRequest) {
	g := c.group(r.Group)
	if g == nil {
		w.refuseSync(kerr.UnknownMemberID)
		return
	}
	m, refused := g.known(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case refused != nil:
		w.refuseSync(refused)
	case g.begunBefore(r.Generation):
		m.heard(now)
		w.refuseSync(kerr.RebalanceInProgress)
	case r.Generation != g.generation:
		w.refuseSync(kerr.IllegalGeneration)
	case r.ProtocolType != nil && *r.ProtocolType != g.protocolType, r.Protocol != nil && *r.Protocol != g.protocol:
		w.refuseSync(kerr.InconsistentGroupProtocol)
	case g.state == preparing:
		w.refuseSync(kerr.RebalanceInProgress)
	case g.state == completing:
		g.await(now, m, w, r)
	case g.state == stable:
		g.answerSync(now, m, w)
	default:
		w.refuseSync(kerr.UnknownMemberID)
	}
}

// await keeps a member waiting for the leader's assignment; the leader brings it.
func (g *Group) await(now int64, m *participant, w *waiting, r *kmsg.SyncGroupRequest) {
	if m.sync != nil {
		m.sync.refuseSync(kerr.RebalanceInProgress)
	}
	m.sync = w
	m.heard(now)
	given := r.GroupAssignment
	r.GroupAssignment, r.UnknownTags = nil, kmsg.Tags{} // or who waits would keep all that it sent
	if m.ID == g.leader {
		g.assign(now, given)
	}
}

// assign gives the members what their leader decided, and answers them.
func (g *Group) assign(now int64, given []kmsg.SyncGroupRequestGroupAssignment) {
	if err := g.writeAssignments(now, given); err != nil {
		if err == kerr.RecordListTooLarge {
			err = kerr.UnknownServerError // as Kafka: members know no better
		}
		g.abandonSync(now, err)
		g.prepare(now)
		g.tryComplete(now)
		return
	}
	for _, m := range g.inOrder() {
		if w := m.sync; w != nil {
			m.sync = nil
			g.answerSync(now, m, w)
		}
	}
}

// writeAssignments writes what each member is given, if there is memory for that. Each of them
// may always have a little: those who live go on.
func (g *Group) writeAssignments(now int64, given []kmsg.SyncGroupRequestGroupAssignment) *kerr.Error {
	assignments := make(map[string][]byte, len(g.members))
	for id := range g.members {
		assignments[id] = []byte{}
	}
	for _, a := range given {
		if g.members[a.MemberID] != nil {
			assignments[a.MemberID] = a.MemberAssignment
		}
	}
	grows, had := int64(0), int64(0)
	for id, m := range g.members {
		grows, had = grows+int64(len(assignments[id])), had+int64(len(m.Assignment))
	}
	if !g.HasCapacity(grows - max(had, member.GuaranteedMemberBytes*int64(len(g.members)))) {
		return kerr.CoordinatorNotAvailable
	}
	return g.Write([]coordination.Record{g.record(now, assignments)})
}

func (g *Group) answerSync(now int64, m *participant, w *waiting) {
	g.answered(m, now)
	r := w.request.ResponseKind().(*kmsg.SyncGroupResponse)
	protocol, protocolType := g.protocol, g.protocolType
	r.MemberAssignment, r.Protocol, r.ProtocolType = m.Assignment, &protocol, &protocolType
	if r.MemberAssignment == nil {
		r.MemberAssignment = []byte{}
	}
	w.answer(r)
}

func (w *waiting) refuseSync(err *kerr.Error) {
	w.answer(RefuseSync(w.request.(*kmsg.SyncGroupRequest), err))
}

// RefuseSync answers a request with an error.
func RefuseSync(request *kmsg.SyncGroupRequest, err *kerr.Error) kmsg.Response {
	r := request.ResponseKind().(*kmsg.SyncGroupResponse)
	r.ErrorCode, r.MemberAssignment = err.Code, []byte{}
	return r
}

// Heartbeat takes a Heartbeat request.
func (c *Groups) Heartbeat(now int64, r *kmsg.HeartbeatRequest, reply coordination.Reply) {
	reply = c.all.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.HeartbeatResponse)
		out.ErrorCode = err.Code
		return out
	})
	out := r.ResponseKind().(*kmsg.HeartbeatResponse)
	if err := c.beat(now, r); err != nil {
		out.ErrorCode = err.Code
	}
	reply(out)
}

func (c *Groups) beat(now int64, r *kmsg.HeartbeatRequest) *kerr.Error {
	g := c.group(r.Group)
	if g == nil {
		return kerr.UnknownMemberID
	}
	m, refused := g.known(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case refused != nil:
		return refused
	case g.state == empty:
		return kerr.UnknownMemberID
	case g.begunBefore(r.Generation):
		m.heard(now)
		return kerr.RebalanceInProgress
	case r.Generation != g.generation:
		return kerr.IllegalGeneration
	}
	m.heard(now)
	g.OnSessionRenewed(m.heardBy)
	if g.state == preparing {
		return kerr.RebalanceInProgress
	}
	return nil
}

// Leave takes a LeaveGroup request; from version 3 on several members at once, static ones by
// instance id (KIP-345).
func (c *Groups) Leave(now int64, r *kmsg.LeaveGroupRequest, reply coordination.Reply) {
	reply = c.all.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.LeaveGroupResponse)
		out.ErrorCode = err.Code
		return out
	})
	out := r.ResponseKind().(*kmsg.LeaveGroupResponse)
	g := c.group(r.Group)
	if r.Version < 3 {
		if err := g.leaveOne(now, r.MemberID, nil); err != nil {
			out.ErrorCode = err.Code
		}
		reply(out)
		return
	}
	for _, m := range r.Members {
		answer := kmsg.NewLeaveGroupResponseMember()
		answer.MemberID, answer.InstanceID = m.MemberID, m.InstanceID
		if err := g.leaveOne(now, m.MemberID, m.InstanceID); err != nil {
			answer.ErrorCode = err.Code
		}
		out.Members = append(out.Members, answer)
	}
	reply(out)
}

func (g *Group) leaveOne(now int64, id string, instance *string) *kerr.Error {
	if g == nil {
		return kerr.UnknownMemberID
	}
	if instance == nil && g.expected(id) {
		g.tryComplete(now)
		g.in.all.FinishRequest(g.ID)
		return nil
	}
	if instance != nil && id == "" {
		id = g.static[*instance]
	}
	m, refused := g.known(id, instance, anyGeneration)
	if refused != nil {
		return refused
	}
	g.leave(now, m, kerr.UnknownMemberID)
	return nil
}
