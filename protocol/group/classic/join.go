package classic

import (
	"bytes"
	"maps"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Join takes a JoinGroup request (KIP-134, KIP-345, KIP-394, KIP-559, KIP-800, KIP-814). It
// reports whether the answer waits for other members: hardly anything of the request is kept for
// that.
func (c *Groups) Join(now int64, client member.Client, r *kmsg.JoinGroupRequest, reply coordination.Reply) (waits bool) {
	w := &waiting{request: r, reply: c.all.BeginRequest(r.Group, reply, func(err *kerr.Error) kmsg.Response { return RefuseJoin(r, r.MemberID, err) })}
	c.join(now, client, w, r)
	return !w.answered
}

func (c *Groups) join(now int64, client member.Client, w *waiting, r *kmsg.JoinGroupRequest) {
	if err := c.Check(r); err != nil {
		w.refuseJoin(r.MemberID, err)
		return
	}
	r.Protocols, r.Reason, r.UnknownTags = Once(r.Protocols), nil, kmsg.Tags{} // it may wait for long
	client = client.WithTruncatedID()
	g := c.group(r.Group)
	if g == nil {
		switch {
		case c.all.Membership(r.Group) != nil:
			w.refuseJoin(r.MemberID, kerr.InconsistentGroupProtocol)
			return
		case r.MemberID != "":
			w.refuseJoin(r.MemberID, kerr.UnknownMemberID)
			return
		case c.all.CreateGroup(now, r.Group) == nil:
			w.refuseJoin(r.MemberID, kerr.CoordinatorNotAvailable)
			return
		}
		g = c.group(r.Group)
	}
	switch {
	case !g.supports(r.ProtocolType, r.Protocols):
		w.refuseJoin(r.MemberID, kerr.InconsistentGroupProtocol)
	case !g.hasRoom(r, c.config.MaxSize):
		w.refuseJoin("", kerr.GroupMaxSizeReached)
	case !g.fits(r):
		w.refuseJoin(r.MemberID, kerr.CoordinatorNotAvailable)
	case r.MemberID == "":
		g.joinNew(now, client, w, r)
	default:
		g.joinKnown(now, client, w, r)
	}
	c.all.FinishRequest(r.Group)
}

func (g *Group) hasRoom(r *kmsg.JoinGroupRequest, limit int) bool {
	if m := g.members[r.MemberID]; m != nil {
		return true
	}
	if r.InstanceID != nil && g.static[*r.InstanceID] != "" {
		return true
	}
	return len(g.members) < limit
}

// fits reports whether there is memory for what a join brings. Who is a member may always join
// again as it was.
func (g *Group) fits(r *kmsg.JoinGroupRequest) bool {
	next := &participant{Member: Member{ID: r.MemberID, Instance: r.InstanceID, Protocols: r.Protocols}}
	m := g.members[r.MemberID]
	if r.InstanceID != nil && m == nil {
		m = g.members[g.static[*r.InstanceID]]
	}
	if m == nil {
		return g.HasCapacity(next.size())
	}
	next.Assignment = m.Assignment // which it keeps
	return g.HasCapacity(next.size() - max(m.bytes, member.GuaranteedMemberBytes))
}

// joinNew lets somebody without a member id in.
func (g *Group) joinNew(now int64, client member.Client, w *waiting, r *kmsg.JoinGroupRequest) {
	prefix := client.ID
	if r.InstanceID != nil {
		prefix = *r.InstanceID
	}
	id := prefix + "-" + g.in.newID()
	switch {
	case r.InstanceID != nil && g.static[*r.InstanceID] != "":
		g.replaceStatic(now, id, client, w, r)
	case r.InstanceID == nil && r.Version >= 4:
		if len(g.pending) >= maxPending {
			w.refuseJoin("", kerr.CoordinatorNotAvailable)
			return
		}
		g.expect(id, now+int64(r.SessionTimeoutMillis))
		w.refuseJoin(id, kerr.MemberIDRequired)
	default:
		g.addMember(now, id, client, w, r)
	}
}

// joinKnown takes a join of somebody who has a member id. One that was only handed out is no static
// member's: its instance may have a member already.
func (g *Group) joinKnown(now int64, client member.Client, w *waiting, r *kmsg.JoinGroupRequest) {
	if r.InstanceID == nil && g.expected(r.MemberID) {
		g.addMember(now, r.MemberID, client, w, r)
		return
	}
	m, refused := g.known(r.MemberID, r.InstanceID, anyGeneration)
	if refused != nil {
		w.refuseJoin(r.MemberID, refused)
		return
	}
	switch {
	case g.state == preparing:
		g.rejoin(now, m, w, r)
	case g.state == completing && sameProtocols(m.Protocols, r.Protocols),
		g.state == stable && m.ID != g.leader && sameProtocols(m.Protocols, r.Protocols):
		g.answerJoin(now, m, w)
	case g.state == completing || g.state == stable:
		g.rejoin(now, m, w, r)
	default:
		w.refuseJoin(r.MemberID, kerr.UnknownMemberID)
	}
}

// anyGeneration is for who names none: it may have been in the last one that was begun.
const anyGeneration = math.MaxInt32

// known finds a member by its id and instance, which names a generation. A static one may have
// been given its id in a generation that the coordinator before began and never wrote. It is not
// fenced, which would end its process: it has to join anew.
func (g *Group) known(id string, instance *string, generation int32) (*participant, *kerr.Error) {
	err := member.ValidateInstanceID(g.static, instance, id)
	if err == kerr.FencedInstanceID && g.begunBefore(generation) {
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

func (g *Group) addMember(now int64, id string, client member.Client, w *waiting, r *kmsg.JoinGroupRequest) {
	m := &participant{Member: Member{ID: id, Instance: r.InstanceID, ClientID: client.ID, ClientHost: client.Host}}
	g.add(m)
	g.protocolType = r.ProtocolType
	g.newcomers = true
	g.rejoin(now, m, w, r)
}

// rejoin notes what a member wants now and has the group rebalance.
func (g *Group) rejoin(now int64, m *participant, w *waiting, r *kmsg.JoinGroupRequest) {
	g.take(now, m, r)
	g.settle(m)
	// the member asks again: the earlier request is answered no more usefully than so
	if m.join != nil {
		m.join.refuseJoin(m.ID, kerr.RebalanceInProgress)
	}
	m.join = w
	m.heard(now)
	g.prepare(now)
	g.tryComplete(now)
}

// take notes what a join request says of a member.
func (g *Group) take(now int64, m *participant, r *kmsg.JoinGroupRequest) {
	g.offer(m, r.Protocols)
	if m.SessionMS == 0 || r.SessionTimeoutMillis < m.SessionMS { // its first, or a shorter one
		m.heardBy = now + int64(r.SessionTimeoutMillis)
	}
	m.SessionMS = r.SessionTimeoutMillis
	m.RebalanceMS = r.RebalanceTimeoutMillis
	if r.Version == 0 || m.RebalanceMS < 0 {
		m.RebalanceMS = r.SessionTimeoutMillis
	}
}

// replaceStatic gives a static member that came back another member id; the old one is fenced
// (KIP-345). A stable group need not rebalance if nothing changes that its assignment rests on.
func (g *Group) replaceStatic(now int64, id string, client member.Client, w *waiting, r *kmsg.JoinGroupRequest) {
	old := g.members[g.static[*r.InstanceID]]
	old.refuse(kerr.FencedInstanceID)
	led := g.leader == old.ID
	m := &participant{Member: Member{id, r.InstanceID, client.ID, client.Host, 0, 0, nil, old.Assignment}, order: old.order, bytes: old.bytes}
	g.displace(old)
	g.place(m)
	if led {
		g.leader = id
	}
	g.take(now, m, r)
	if g.state != stable || g.choose() != g.protocol || !sameTopics(old.metadata(g.protocol), m.metadata(g.protocol), g.protocolType) {
		g.rejoin(now, m, w, r)
		return
	}
	if err := g.Write([]coordination.Record{g.record(now, nil)}); err != nil {
		g.displace(m)
		g.place(old)
		if led {
			g.leader = old.ID
		}
		w.refuseJoin(id, err)
		return
	}
	g.settle(m)
	g.answerJoin(now, m, w)
}

// sameTopics reports whether two subscriptions of a consumer name the same topics. What else stands
// in them (what it owned, where it runs) is of interest at the next rebalance only. Other types'
// metadata is theirs.
func sameTopics(a, b []byte, protocolType string) bool {
	if protocolType != ConsumerType || bytes.Equal(a, b) {
		return true
	}
	x, known := topicsOf(a)
	y, ok := topicsOf(b)
	return known && ok && maps.Equal(x, y)
}

// answerJoin tells a member the generation that it is part of.
func (g *Group) answerJoin(now int64, m *participant, w *waiting) {
	g.answered(m, now)
	request := w.request.(*kmsg.JoinGroupRequest)
	r := request.ResponseKind().(*kmsg.JoinGroupResponse)
	// the answer may be held while the group goes on
	protocol, protocolType := g.protocol, g.protocolType
	r.Generation, r.LeaderID, r.MemberID = g.generation, g.leader, m.ID
	r.Protocol, r.ProtocolType = &protocol, &protocolType
	r.Members = []kmsg.JoinGroupResponseMember{}
	if m.ID == g.leader {
		for _, other := range g.inOrder() {
			out := kmsg.NewJoinGroupResponseMember()
			out.MemberID, out.InstanceID, out.ProtocolMetadata = other.ID, other.Instance, other.metadata(g.protocol)
			r.Members = append(r.Members, out)
		}
		// A static leader that came back to a stable group only needs to know that the assignment stands
		// (KIP-814).
		r.SkipAssignment = g.state == stable && request.Version >= 9
	}
	w.answer(r)
}

// refuseJoin answers a join with an error.
func (w *waiting) refuseJoin(memberID string, err *kerr.Error) {
	w.answer(RefuseJoin(w.request.(*kmsg.JoinGroupRequest), memberID, err))
}

// RefuseJoin answers a request with an error.
func RefuseJoin(request *kmsg.JoinGroupRequest, memberID string, err *kerr.Error) kmsg.Response {
	r := request.ResponseKind().(*kmsg.JoinGroupResponse)
	none := ""
	r.ErrorCode, r.Generation, r.MemberID = err.Code, -1, memberID
	r.Protocol = &none
	if r.Version >= 7 {
		r.Protocol = nil
	}
	r.Members = []kmsg.JoinGroupResponseMember{}
	return r
}
