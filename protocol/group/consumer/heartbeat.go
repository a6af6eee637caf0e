package consumer

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Heartbeat takes a ConsumerGroupHeartbeat request (KIP-848): it is how members join, say
// what they read and have, learn what they are to have, and leave.
func (c *Groups) Heartbeat(now int64, client member.Client, r *kmsg.ConsumerGroupHeartbeatRequest, around member.RequestContext, reply coordination.Reply) {
	refuse := func(err *protocol.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		return out
	}
	c.all.HandleRequest(r.Group, reply, refuse, func() (kmsg.Response, *protocol.Error) { return c.beat(now, client, r, around) })
}

func (c *Groups) beat(now int64, client member.Client, r *kmsg.ConsumerGroupHeartbeatRequest, around member.RequestContext) (*kmsg.ConsumerGroupHeartbeatResponse, *protocol.Error) {
	if err := c.refused(r); err != nil {
		return nil, err
	}
	g, err := c.groupFor(now, r, around.Topics)
	if err != nil {
		return nil, err
	}
	if r.MemberEpoch < 0 {
		return g.left(now, r)
	}
	m, joined, err := g.welcome(r)
	if err != nil {
		return nil, err
	}
	g.there(now, m, r.Topics, around.SessionTimeoutMS)
	m.connection = max(m.connection, client.Connection)
	said, had := heard(&m.Metadata, client.WithTruncatedID(), r), m.CurrentAssignment
	if err := g.note(now, m, said, joined, around); err != nil {
		return nil, err
	}
	m = g.members[m.id]
	m.Touch(now, around.SessionTimeoutMS)
	m.connection = max(m.connection, client.Connection)
	if err := g.advance(now, m, r.Topics, around); err != nil {
		return nil, &protocol.Error{Kafka: err}
	}
	m.RenewThroughCommit(now, g.Group, &m.joinBy)
	// a full request wants a full answer: it joins, or does not know what became of the one before
	full := r.MemberEpoch == member.JoinEpoch || r.RebalanceTimeoutMillis != -1 && r.Topics != nil && (r.SubscribedTopicNames != nil || r.SubscribedTopicRegex != nil)
	out := g.answer(r, m, full || r.MemberEpoch != m.Epoch || !m.Assigned.Equal(had.Assigned))
	out.HeartbeatIntervalMillis = g.again(now, m, joined != nil, around.HeartbeatIntervalMS)
	g.OnSessionRenewed(m.due())
	return out, nil
}

// advance has targets decided if it is time, and a member take its next step towards its own.
func (g *group) advance(now int64, m *subscribed, says owned, around member.RequestContext) *kerr.Error {
	m.comesAt = now
	if g.Epoch > g.targeted.Epoch && g.due(now, m) {
		if err := g.assign(now, around); err != nil {
			return err
		}
	}
	next := g.next(m, says)
	if next.Equal(&m.CurrentAssignment) {
		return nil
	}
	if err := g.Write([]coordination.Record{g.Key(currentType, m.id).Record(&next)}); err != nil {
		return err
	}
	g.watch(now, m)
	return nil
}

// due reports whether targets are decided now, or a little later, so that members that come
// together make one assignment. What a member left is read by nobody meanwhile: it waits only if
// such an assignment did not wait just before.
func (g *group) due(now int64, m *subscribed) bool {
	passed := func(since int64) bool { return g.in.config.AssignmentInterval.HasElapsed(g.ID, since, now) }
	switch {
	case passed(g.targeted.Timestamp), g.targeted.Epoch == 0:
		return true
	case m.Classic != nil: // it would join again and again meanwhile
		return true
	case g.free && passed(g.hurried):
		g.hurried = now
		return true
	}
	return false
}

// again is how soon, in ms, a member is to ask again. Who waits for something comes sooner, and so
// does who has just joined: others come with it, as a rule, and want their part.
func (g *group) again(now int64, m *subscribed, joined bool, intervalMS int64) int32 {
	switch {
	case joined || m.State == member.Unreleased || m.Epoch < g.Epoch && m.State == member.Stable:
		// a thousand members make no more than a thousand requests a second
		intervalMS = min(intervalMS, max(member.MinHeartbeatIntervalMS, int64(len(g.members))))
	case len(g.members) > 1:
		intervalMS = apart(now, m.id, intervalMS)
	}
	m.comesAt = now + intervalMS
	return int32(intervalMS)
}

// answer tells a member its epoch and, if it is to know, its assignment.
func (g *group) answer(r *kmsg.ConsumerGroupHeartbeatRequest, m *subscribed, full bool) *kmsg.ConsumerGroupHeartbeatResponse {
	out := r.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	id := m.id
	out.MemberID, out.MemberEpoch = &id, m.Epoch
	if !full {
		return out
	}
	assignment := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
	assignment.Topics = []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}
	for _, t := range m.Assigned {
		topic := kmsg.NewConsumerGroupHeartbeatResponseAssignmentTopic()
		topic.TopicID, topic.Partitions = t.Topic, t.Indexes
		assignment.Topics = append(assignment.Topics, topic)
	}
	out.Assignment = &assignment
	return out
}

// heard is what a member says of itself after a heartbeat: what it leaves out is as before.
func heard(v *member.Metadata, client member.Client, r *kmsg.ConsumerGroupHeartbeatRequest) *member.Metadata {
	said := *v
	said.ClientID, said.ClientHost, said.Classic = client.ID, client.Host, nil
	for _, s := range []struct{ is, new **string }{{&said.Instance, &r.InstanceID}, {&said.Rack, &r.RackID}, {&said.Regex, &r.SubscribedTopicRegex}, {&said.Assignor, &r.ServerAssignor}} {
		if *s.new != nil {
			*s.is = *s.new
		}
	}
	if said.Regex != nil && *said.Regex == "" {
		said.Regex = nil
	}
	if r.RebalanceTimeoutMillis != -1 {
		said.RebalanceMS = r.RebalanceTimeoutMillis
	}
	if r.SubscribedTopicNames != nil {
		said.Topics = member.SortedUnique(r.SubscribedTopicNames)
	}
	return &said
}
