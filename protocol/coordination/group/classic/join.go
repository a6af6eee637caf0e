package classic

import (
	"bytes"
	"maps"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Join handles a JoinGroup request (KIP-134, KIP-345, KIP-394, KIP-559, KIP-800, KIP-814). It
// reports whether the response must wait for other members. A pending request retains almost none
// of its request memory.
func (s *Service) Join(
	now int64, client member.Client, r *kmsg.JoinGroupRequest, reply coordination.Reply,
) (pending bool) {
	w := &pendingRequest{request: r, reply: s.manager.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response {
		return JoinErrorResponse(r, r.MemberID, err)
	})}
	s.handleJoin(now, client, w, r)
	return !w.responded
}

func (s *Service) handleJoin(now int64, client member.Client, w *pendingRequest, r *kmsg.JoinGroupRequest) {
	if err := s.ValidateJoin(r); err != nil {
		w.rejectJoin(r.MemberID, err)
		return
	}
	// Release the request buffer before a long wait.
	r.Protocols = CloneUniqueProtocols(r.Protocols)
	r.Reason = nil
	r.UnknownTags = kmsg.Tags{}
	client = client.WithTruncatedID()

	g := s.lookupGroup(r.Group)
	if g == nil {
		switch {
		case s.manager.Membership(r.Group) != nil:
			w.rejectJoin(r.MemberID, kerr.InconsistentGroupProtocol)
			return
		case r.MemberID != "":
			w.rejectJoin(r.MemberID, kerr.UnknownMemberID)
			return
		case s.manager.CreateGroup(now, r.Group) == nil:
			w.rejectJoin(r.MemberID, kerr.CoordinatorNotAvailable)
			return
		}
		g = s.lookupGroup(r.Group)
	}

	switch {
	case !g.supportsProtocols(r.ProtocolType, r.Protocols):
		w.rejectJoin(r.MemberID, kerr.InconsistentGroupProtocol)
	case !g.withinMaxSize(r, s.config.MaxSize):
		w.rejectJoin("", kerr.GroupMaxSizeReached)
	case !g.fitsMemoryBudget(r):
		w.rejectJoin(r.MemberID, kerr.CoordinatorNotAvailable)
	case r.MemberID == "":
		g.joinNewMember(now, client, w, r)
	default:
		g.joinExistingMember(now, client, w, r)
	}
	s.manager.FinishRequest(r.Group)
}

// withinMaxSize reports whether r comes from an existing member or the group has fewer than limit
// members.
func (g *Group) withinMaxSize(r *kmsg.JoinGroupRequest, limit int) bool {
	if m := g.members[r.MemberID]; m != nil {
		return true
	}
	if r.InstanceID != nil && g.static[*r.InstanceID] != "" {
		return true
	}
	return len(g.members) < limit
}

// fitsMemoryBudget reports whether the budget can hold the member described by r. An existing
// member can always rejoin unchanged.
func (g *Group) fitsMemoryBudget(r *kmsg.JoinGroupRequest) bool {
	next := &groupMember{Member: Member{ID: r.MemberID, Instance: r.InstanceID, Protocols: r.Protocols}}
	m := g.members[r.MemberID]
	if r.InstanceID != nil && m == nil {
		m = g.members[g.static[*r.InstanceID]]
	}

	if m == nil {
		return g.HasCapacity(next.size())
	}
	next.Assignment = m.Assignment // retained across the join
	return g.HasCapacity(next.size() - max(m.bytes, member.GuaranteedMemberBytes))
}

// joinNewMember handles a join without a member ID.
func (g *Group) joinNewMember(now int64, client member.Client, w *pendingRequest, r *kmsg.JoinGroupRequest) {
	prefix := client.ID
	if r.InstanceID != nil {
		prefix = *r.InstanceID
	}
	id := prefix + "-" + g.service.newID()

	switch {
	case r.InstanceID != nil && g.static[*r.InstanceID] != "":
		g.replaceStaticMember(now, id, client, w, r)
	case r.InstanceID == nil && r.Version >= 4:
		// Make the client repeat the join with its ID (KIP-394). Otherwise, each retry of a first
		// join whose response never arrived would add another member.
		if len(g.pending) >= maxPendingMembers {
			w.rejectJoin("", kerr.CoordinatorNotAvailable)
			return
		}
		g.addPendingMember(id, now+int64(r.SessionTimeoutMillis))
		w.rejectJoin(id, kerr.MemberIDRequired)
	default:
		g.addMember(now, id, client, w, r)
	}
}

// joinExistingMember handles a join with a member ID. A static member cannot use a pending ID,
// because its instance may already have a member.
func (g *Group) joinExistingMember(now int64, client member.Client, w *pendingRequest, r *kmsg.JoinGroupRequest) {
	if r.InstanceID == nil && g.removePendingMember(r.MemberID) {
		g.addMember(now, r.MemberID, client, w, r)
		return
	}

	m, memberErr := g.validateMember(r.MemberID, r.InstanceID, anyGeneration)
	if memberErr != nil {
		w.rejectJoin(r.MemberID, memberErr)
		return
	}

	switch {
	case g.state == preparingRebalance:
		g.updateMemberAndRebalance(now, m, w, r)
	case g.state == completingRebalance && sameProtocols(m.Protocols, r.Protocols),
		g.state == stable && m.ID != g.leader && sameProtocols(m.Protocols, r.Protocols):
		// Nothing changed, so repeating the response suffices. The leader of a stable group is
		// excluded, because it rejoins to request a new assignment, for example after partitions
		// were added.
		g.sendJoinResponse(now, m, w)
	case g.state == completingRebalance || g.state == stable:
		g.updateMemberAndRebalance(now, m, w, r)
	default:
		w.rejectJoin(r.MemberID, kerr.UnknownMemberID)
	}
}

// anyGeneration is passed to validateMember for requests without a generation, whose sender may
// belong to the latest generation.
const anyGeneration = math.MaxInt32

// validateMember returns the member with the given member and instance IDs. A static member may
// have received its ID in a generation that the previous coordinator never persisted. It gets
// UNKNOWN_MEMBER_ID and rejoins, because fencing would terminate the client.
func (g *Group) validateMember(id string, instance *string, generation int32) (*groupMember, *kerr.Error) {
	err := member.ValidateInstanceID(g.static, instance, id)
	if err == kerr.FencedInstanceID && g.isUnpersistedGeneration(generation) {
		err = kerr.UnknownMemberID
	}
	if err != nil {
		return nil, err
	}

	m := g.members[id]
	if m == nil {
		return nil, kerr.UnknownMemberID
	}
	return m, nil
}

func (g *Group) addMember(now int64, id string, client member.Client, w *pendingRequest, r *kmsg.JoinGroupRequest) {
	m := &groupMember{Member: Member{ID: id, Instance: r.InstanceID, ClientID: client.ID, ClientHost: client.Host}}
	g.appendMember(m)

	g.protocolType = r.ProtocolType
	g.newMemberAdded = true
	g.updateMemberAndRebalance(now, m, w, r)
}

// updateMemberAndRebalance updates m from r, parks the request and triggers a rebalance.
func (g *Group) updateMemberAndRebalance(now int64, m *groupMember, w *pendingRequest, r *kmsg.JoinGroupRequest) {
	g.updateMember(now, m, r)
	g.updateMemoryUsage(m)
	// A repeated JoinGroup supersedes the pending request.
	if m.pendingJoin != nil {
		m.pendingJoin.rejectJoin(m.ID, kerr.RebalanceInProgress)
	}

	m.pendingJoin = w
	m.renewSession(now)
	g.prepareRebalance(now)
	g.maybeCompleteJoin(now)
}

// updateMember copies the protocols and timeouts from r to m.
func (g *Group) updateMember(now int64, m *groupMember, r *kmsg.JoinGroupRequest) {
	g.setProtocols(m, r.Protocols)
	if m.SessionMS == 0 || r.SessionTimeoutMillis < m.SessionMS { // first join or reduced timeout
		m.sessionDeadline = now + int64(r.SessionTimeoutMillis)
	}

	m.SessionMS = r.SessionTimeoutMillis
	m.RebalanceMS = RebalanceTimeout(r)
}

// RebalanceTimeout returns the rebalance timeout of r, which defaults to the session timeout.
func RebalanceTimeout(r *kmsg.JoinGroupRequest) int32 {
	if r.Version == 0 || r.RebalanceTimeoutMillis < 0 {
		return r.SessionTimeoutMillis
	}
	return r.RebalanceTimeoutMillis
}

// replaceStaticMember assigns a new member ID to a returning static member and fences the old ID
// (KIP-345). A stable group rebalances only if the selected protocol or the subscribed topics
// change.
func (g *Group) replaceStaticMember(
	now int64, id string, client member.Client, w *pendingRequest, r *kmsg.JoinGroupRequest,
) {
	old := g.members[g.static[*r.InstanceID]]
	old.rejectPendingRequests(kerr.FencedInstanceID)
	wasLeader := g.leader == old.ID

	m := &groupMember{
		Member: Member{
			ID:         id,
			Instance:   r.InstanceID,
			ClientID:   client.ID,
			ClientHost: client.Host,
			Assignment: old.Assignment,
		},
		joinOrder: old.joinOrder,
		bytes:     old.bytes,
	}
	g.unindexMember(old)
	g.indexMember(m)
	if wasLeader {
		g.leader = id
	}

	g.updateMember(now, m, r)
	if g.state != stable || g.selectProtocol() != g.protocol ||
		!sameTopics(old.metadata(g.protocol), m.metadata(g.protocol), g.protocolType) {
		g.updateMemberAndRebalance(now, m, w, r)
		return
	}

	// No rebalance will persist the new member ID, so write it now. The member was replaced in
	// memory first, which a failed write must undo.
	if err := g.Write([]coordination.Record{g.metadataRecord(now, nil)}); err != nil {
		g.unindexMember(m)
		g.indexMember(old)
		if wasLeader {
			g.leader = old.ID
		}
		w.rejectJoin(id, err)
		return
	}

	g.updateMemoryUsage(m)
	g.sendJoinResponse(now, m, w)
}

// sameTopics reports whether two consumer subscriptions list the same topics. Other fields, such as
// owned partitions and rack, matter only at the next rebalance. It returns true for other protocol
// types, whose metadata is opaque.
func sameTopics(a, b []byte, protocolType string) bool {
	if protocolType != ConsumerType || bytes.Equal(a, b) {
		return true
	}

	topicsA, okA := decodeSubscribedTopics(a)
	topicsB, okB := decodeSubscribedTopics(b)
	return okA && okB && maps.Equal(topicsA, topicsB)
}

// sendJoinResponse sends the current generation to m, including the member list if m is the leader.
func (g *Group) sendJoinResponse(now int64, m *groupMember, w *pendingRequest) {
	g.renewSessionThroughCommit(m, now)

	request := w.request.(*kmsg.JoinGroupRequest)
	r := request.ResponseKind().(*kmsg.JoinGroupResponse)
	// Copy these fields: the group may change while the response is deferred.
	protocol := g.protocol
	protocolType := g.protocolType
	r.Generation = g.generation
	r.LeaderID = g.leader
	r.MemberID = m.ID
	r.Protocol = &protocol
	r.ProtocolType = &protocolType
	r.Members = []kmsg.JoinGroupResponseMember{}

	if m.ID == g.leader {
		for _, other := range g.sortedMembers() {
			out := kmsg.NewJoinGroupResponseMember()
			out.MemberID = other.ID
			out.InstanceID = other.Instance
			out.ProtocolMetadata = other.metadata(g.protocol)
			r.Members = append(r.Members, out)
		}
		// A static leader that rejoins a stable group need not recompute the assignment (KIP-814).
		r.SkipAssignment = g.state == stable && request.Version >= 9
	}

	w.respond(r)
}

// rejectJoin fails a JoinGroup request with err.
func (p *pendingRequest) rejectJoin(memberID string, err *kerr.Error) {
	p.respond(JoinErrorResponse(p.request.(*kmsg.JoinGroupRequest), memberID, err))
}

// JoinErrorResponse returns a JoinGroup response with err.
func JoinErrorResponse(request *kmsg.JoinGroupRequest, memberID string, err *kerr.Error) kmsg.Response {
	r := request.ResponseKind().(*kmsg.JoinGroupResponse)
	none := ""
	r.ErrorCode = err.Code
	r.Generation = -1
	r.MemberID = memberID
	r.Protocol = &none
	if r.Version >= 7 {
		r.Protocol = nil
	}
	r.Members = []kmsg.JoinGroupResponseMember{}
	return r
}
