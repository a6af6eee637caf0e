package classic

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Sync handles a SyncGroup request (KIP-559). It reports whether the response must wait for the
// leader's assignment. A pending request retains almost none of its request memory.
func (s *Service) Sync(now int64, r *kmsg.SyncGroupRequest, reply coordination.Reply) (pending bool) {
	w := &pendingRequest{request: r, reply: s.manager.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response {
		return SyncErrorResponse(r, err)
	})}
	s.handleSync(now, w, r)
	return !w.responded
}

func (s *Service) handleSync(now int64, w *pendingRequest, r *kmsg.SyncGroupRequest) {
	g := s.lookupGroup(r.Group)
	if g == nil {
		w.rejectSync(kerr.UnknownMemberID)
		return
	}

	m, memberErr := g.validateMember(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case memberErr != nil:
		w.rejectSync(memberErr)
	case g.isUnpersistedGeneration(r.Generation):
		m.renewSession(now)
		w.rejectSync(kerr.RebalanceInProgress)
	case r.Generation != g.generation:
		w.rejectSync(kerr.IllegalGeneration)
	case r.ProtocolType != nil && *r.ProtocolType != g.protocolType,
		r.Protocol != nil && *r.Protocol != g.protocol:
		w.rejectSync(kerr.InconsistentGroupProtocol)
	case g.state == preparingRebalance:
		w.rejectSync(kerr.RebalanceInProgress)
	case g.state == completingRebalance:
		g.awaitAssignment(now, m, w, r)
	case g.state == stable:
		g.sendSyncResponse(now, m, w)
	default:
		w.rejectSync(kerr.UnknownMemberID)
	}
}

// awaitAssignment parks a SyncGroup request. The leader's request completes the sync phase.
func (g *Group) awaitAssignment(now int64, m *groupMember, w *pendingRequest, r *kmsg.SyncGroupRequest) {
	if m.pendingSync != nil {
		m.pendingSync.rejectSync(kerr.RebalanceInProgress)
	}
	m.pendingSync = w
	m.renewSession(now)

	leaderAssignments := r.GroupAssignment
	r.GroupAssignment, r.UnknownTags = nil, kmsg.Tags{} // release the request buffer while waiting
	if m.ID == g.leader {
		g.completeSync(now, leaderAssignments)
	}
}

// completeSync persists the leader's assignment and responds to the waiting members. On failure, it
// restarts the rebalance.
func (g *Group) completeSync(now int64, leaderAssignments []kmsg.SyncGroupRequestGroupAssignment) {
	if err := g.writeAssignments(now, leaderAssignments); err != nil {
		if err == kerr.RecordListTooLarge {
			err = kerr.UnknownServerError // as in Kafka; clients support no more specific error
		}
		g.abortSync(now, err)
		g.prepareRebalance(now)
		g.maybeCompleteJoin(now)
		return
	}

	// Applying the record has stored the assignments and made the group stable. The responses wait
	// for its commit, so an assignment that fails to commit is never distributed.
	for _, m := range g.sortedMembers() {
		if w := m.pendingSync; w != nil {
			m.pendingSync = nil
			g.sendSyncResponse(now, m, w)
		}
	}
}

// writeAssignments persists the assignments if they fit in the memory budget. GuaranteedMemberBytes
// per member is always allowed, so that existing groups continue to work.
func (g *Group) writeAssignments(now int64, leaderAssignments []kmsg.SyncGroupRequestGroupAssignment) *kerr.Error {
	assignments := make(map[string][]byte, len(g.members))
	for id := range g.members {
		assignments[id] = []byte{}
	}
	for _, a := range leaderAssignments {
		if g.members[a.MemberID] != nil {
			assignments[a.MemberID] = a.MemberAssignment
		}
	}

	newBytes, oldBytes := int64(0), int64(0)
	for id, m := range g.members {
		newBytes += int64(len(assignments[id]))
		oldBytes += int64(len(m.Assignment))
	}
	guaranteedBytes := member.GuaranteedMemberBytes * int64(len(g.members))
	if !g.HasCapacity(newBytes - max(oldBytes, guaranteedBytes)) {
		return kerr.CoordinatorNotAvailable
	}

	return g.Write([]coordination.Record{g.metadataRecord(now, assignments)})
}

func (g *Group) sendSyncResponse(now int64, m *groupMember, w *pendingRequest) {
	g.renewSessionThroughCommit(m, now)

	r := w.request.ResponseKind().(*kmsg.SyncGroupResponse)
	protocol := g.protocol
	protocolType := g.protocolType
	r.MemberAssignment = m.Assignment
	r.Protocol = &protocol
	r.ProtocolType = &protocolType
	if r.MemberAssignment == nil {
		r.MemberAssignment = []byte{}
	}
	w.respond(r)
}

func (p *pendingRequest) rejectSync(err *kerr.Error) {
	p.respond(SyncErrorResponse(p.request.(*kmsg.SyncGroupRequest), err))
}

// SyncErrorResponse returns a SyncGroup response with err.
func SyncErrorResponse(request *kmsg.SyncGroupRequest, err *kerr.Error) kmsg.Response {
	r := request.ResponseKind().(*kmsg.SyncGroupResponse)
	r.ErrorCode = err.Code
	r.MemberAssignment = []byte{}
	return r
}

// Heartbeat handles a Heartbeat request.
func (s *Service) Heartbeat(now int64, r *kmsg.HeartbeatRequest, reply coordination.Reply) {
	s.ServeHeartbeat(r, reply, func() *kerr.Error { return s.handleHeartbeat(now, r) })
}

// ServeHeartbeat responds to a Heartbeat request for any group type with the result of handle.
func (s *Service) ServeHeartbeat(r *kmsg.HeartbeatRequest, reply coordination.Reply, handle func() *kerr.Error) {
	response := func(err *kerr.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.HeartbeatResponse)
		if err != nil {
			out.ErrorCode = err.Code
		}
		return out
	}
	reply = s.manager.BeginRequest(r.Group, reply, response)
	reply(response(handle()))
}

func (s *Service) handleHeartbeat(now int64, r *kmsg.HeartbeatRequest) *kerr.Error {
	g := s.lookupGroup(r.Group)
	if g == nil {
		return kerr.UnknownMemberID
	}

	m, memberErr := g.validateMember(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case memberErr != nil:
		return memberErr
	case g.state == empty:
		return kerr.UnknownMemberID
	case g.isUnpersistedGeneration(r.Generation):
		m.renewSession(now)
		return kerr.RebalanceInProgress
	case r.Generation != g.generation:
		return kerr.IllegalGeneration
	}

	m.renewSession(now)
	g.OnSessionRenewed(m.sessionDeadline)
	if g.state == preparingRebalance {
		return kerr.RebalanceInProgress
	}
	return nil
}

// Leave handles a LeaveGroup request. From version 3, it can remove several members and identify
// static members by instance ID (KIP-345).
func (s *Service) Leave(now int64, r *kmsg.LeaveGroupRequest, reply coordination.Reply) {
	s.ServeLeave(now, r, reply, s.lookupGroup(r.Group).handleMemberLeave)
}

// ServeLeave responds to a LeaveGroup request for any group type. It calls leave for each member.
func (s *Service) ServeLeave(
	now int64, r *kmsg.LeaveGroupRequest, reply coordination.Reply,
	leave func(now int64, id string, instance *string) *kerr.Error,
) {
	reply = s.manager.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.LeaveGroupResponse)
		out.ErrorCode = err.Code
		return out
	})

	out := r.ResponseKind().(*kmsg.LeaveGroupResponse)
	if r.Version < 3 {
		if err := leave(now, r.MemberID, nil); err != nil {
			out.ErrorCode = err.Code
		}
		reply(out)
		return
	}

	for _, m := range r.Members {
		result := kmsg.NewLeaveGroupResponseMember()
		result.MemberID = m.MemberID
		result.InstanceID = m.InstanceID
		if err := leave(now, m.MemberID, m.InstanceID); err != nil {
			result.ErrorCode = err.Code
		}
		out.Members = append(out.Members, result)
	}
	reply(out)
}

func (g *Group) handleMemberLeave(now int64, id string, instance *string) *kerr.Error {
	if g == nil {
		return kerr.UnknownMemberID
	}

	if instance == nil && g.removePendingMember(id) {
		g.maybeCompleteJoin(now)
		g.service.manager.FinishRequest(g.ID)
		return nil
	}

	if instance != nil && id == "" {
		id = g.static[*instance]
	}
	m, memberErr := g.validateMember(id, instance, anyGeneration)
	if memberErr != nil {
		return memberErr
	}

	g.removeMemberAndRebalance(now, m, kerr.UnknownMemberID)
	return nil
}
