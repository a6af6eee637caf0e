package share

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/assignor"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Heartbeat takes a ShareGroupHeartbeat request (KIP-932): it is how members join, say what
// they read, learn where they are to read it, and leave.
func (c *Groups) Heartbeat(now int64, client member.Client, r *kmsg.ShareGroupHeartbeatRequest, around member.RequestContext, reply coordination.Reply) {
	refuse := func(err *protocol.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
		out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		return out
	}
	c.all.HandleRequest(r.GroupID, reply, refuse, func() (kmsg.Response, *protocol.Error) { return c.beat(now, client, r, around) })
}

func (c *Groups) beat(now int64, client member.Client, r *kmsg.ShareGroupHeartbeatRequest, around member.RequestContext) (*kmsg.ShareGroupHeartbeatResponse, *protocol.Error) {
	if err := refused(r); err != nil {
		return nil, err
	}
	g, err := c.groupFor(now, r.GroupID, r.MemberEpoch == member.JoinEpoch)
	if err != nil {
		return nil, err
	}
	m, err := g.welcome(r)
	if err != nil {
		return nil, err
	}
	if r.MemberEpoch == member.LeaveEpoch {
		return g.left(m, r)
	}
	m.Touch(now, around.SessionTimeoutMS)
	if err := g.note(m, heard(&m.Metadata, client.WithTruncatedID(), r), around); err != nil {
		return nil, err
	}
	m = g.members[r.MemberID]
	m.Touch(now, around.SessionTimeoutMS)
	had := m.Assigned
	if err := g.advance(now, m, around); err != nil {
		return nil, &protocol.Error{Kafka: err}
	}
	m.RenewThroughCommit(now, g.Group, nil)
	g.OnSessionRenewed(m.ExpiresAt)
	full := r.MemberEpoch != m.Epoch || r.SubscribedTopicNames != nil || !m.Assigned.Equal(had)
	return g.answer(r, m, around, full), nil
}

// welcome finds the member that a heartbeat is of, or makes one that joins.
func (g *group) welcome(r *kmsg.ShareGroupHeartbeatRequest) (*sharer, *protocol.Error) {
	m, most := g.members[r.MemberID], g.in.config.MaxSize
	switch {
	case m == nil && r.MemberEpoch != member.JoinEpoch:
		return nil, protocol.Errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", r.MemberID, g.ID)
	case m == nil && len(g.members) >= most:
		return nil, protocol.Errorf(kerr.GroupMaxSizeReached, "The share group has reached its maximum capacity of %d members.", most)
	case m == nil:
		return &sharer{id: r.MemberID}, nil
	case r.MemberEpoch > member.JoinEpoch && r.MemberEpoch != m.Epoch && r.MemberEpoch != m.PreviousEpoch:
		return nil, protocol.Errorf(kerr.FencedMemberEpoch, "The share group member has epoch %d, and the coordinator knows it by %d. It must rejoin.", r.MemberEpoch, m.Epoch)
	}
	return m, nil
}

// refused tells why a heartbeat cannot be one, nil if it can.
func refused(r *kmsg.ShareGroupHeartbeatRequest) *protocol.Error {
	if err := (member.Identity{Group: r.GroupID, ID: r.MemberID, Rack: r.RackID, Epoch: r.MemberEpoch}).Validate(); err != nil {
		return err
	}
	switch {
	case r.MemberEpoch < member.LeaveEpoch:
		return protocol.Errorf(kerr.InvalidRequest, "MemberEpoch is invalid.")
	case r.MemberEpoch == member.JoinEpoch && len(r.SubscribedTopicNames) == 0:
		return protocol.Errorf(kerr.InvalidRequest, "SubscribedTopicNames must be set in first request.")
	case len(r.SubscribedTopicNames) > member.MaxSubscribedTopics:
		return protocol.Errorf(kerr.InvalidRequest, "A member names at most %d topics.", member.MaxSubscribedTopics)
	}
	for _, t := range r.SubscribedTopicNames {
		if len(t) > member.MaxTopicBytes {
			return protocol.Errorf(kerr.InvalidRequest, "No topic has a name of %d bytes.", len(t))
		}
	}
	return nil
}

// groupFor returns the share group of an id. It may be made, of one that nobody is in.
func (c *Groups) groupFor(now int64, id string, make bool) (*group, *protocol.Error) {
	if g := c.group(id); g != nil {
		return g, nil
	}
	if kind := c.all.Membership(id); !make || kind != nil && (!kind.IsEmpty() || c.all.HasOffsets(id)) {
		return nil, protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found, or not a share group.", id)
	}
	in, err := c.all.ResetOrCreateGroup(now, id)
	if err != nil {
		return nil, err
	}
	return c.turn(in), nil
}

// heard is what a member says of itself after a heartbeat: what it leaves out is as before.
func heard(v *member.Metadata, client member.Client, r *kmsg.ShareGroupHeartbeatRequest) *member.Metadata {
	said := *v
	said.ClientID, said.ClientHost = client.ID, client.Host
	if r.RackID != nil {
		said.Rack = r.RackID
	}
	if r.SubscribedTopicNames != nil {
		said.Topics = member.SortedUnique(r.SubscribedTopicNames)
	}
	return &said
}

// note writes what a member says of itself, if that is new, with the group's next epoch if the
// assignment rests on it.
func (g *group) note(m *sharer, said *member.Metadata, around member.RequestContext) *protocol.Error {
	var records []coordination.Record
	joins, was := g.members[m.id] == nil, &m.Metadata
	if joins {
		was = nil
	}
	if joins || !m.Metadata.Equal(said) {
		records = append(records, g.Key(memberType, m.id).Record(&subscriber{*said}))
	}
	says := len(records) > 0
	if !says && g.seen == around.Version {
		return nil
	}
	if err := g.CheckWriteBlocked(around.Version, says); err != nil {
		return err
	}
	all := member.CollectMetadata(m.id, said, g.members)
	if err := member.CheckSubscriptionLimit(all, &m.Metadata, nil); err != nil {
		return err
	}
	hash, _, needs := member.ComputeMetadataHash(all, nil, around.Topics)
	if says && !member.FitsMemoryBudget(g.Group, all, was, nil, around.Topics, needs) {
		return &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
	}
	if joins || hash != g.Hash || !slices.Equal(m.Topics, said.Topics) {
		records = append(records, g.Key(epochType, "").Record(&groupEpoch{member.GroupEpoch{Epoch: g.Epoch + 1, Hash: hash}}))
	}
	if err := g.WriteUpdate(around.Version, says, records); err != nil {
		return err
	}
	g.seen = around.Version
	return nil
}

// advance has targets decided if something has changed and it is time, and a member have its own.
func (g *group) advance(now int64, m *sharer, around member.RequestContext) *kerr.Error {
	last := g.targeted
	if g.Epoch > last.Epoch && (last.Epoch == 0 || g.in.config.AssignmentInterval.HasElapsed(g.ID, last.Timestamp, now)) {
		if err := g.assign(now, around.Topics); err != nil {
			return err
		}
	}
	if m.Epoch == g.targeted.Epoch {
		return nil
	}
	next := holding{m.WithEpoch(g.targeted.Epoch)}
	if next.Assigned = nil; g.targets[m.id] != nil {
		next.Assigned = g.targets[m.id].Partitions
	}
	return g.Write([]coordination.Record{g.Key(currentType, m.id).Record(&next)})
}

// assign decides anew where each member is to read, and notes which partitions the group has begun
// with.
func (g *group) assign(now int64, topics offsets.TopicLookup) *kerr.Error {
	if !g.Writable() { // it would be decided in vain, for every heartbeat
		return kerr.CoordinatorNotAvailable
	}
	members := slices.Sorted(maps.Keys(g.members))
	all, sizes := g.wishes(members, topics)
	var records []coordination.Record
	for i, gets := range assignor.Simple(sizes) {
		var has []member.Partition
		for _, p := range gets {
			has = append(has, member.Partition{Topic: all[p.Topic].ID, Index: p.Index})
		}
		next := &member.TargetAssignment{Partitions: member.NewPartitions(has, nil)}
		if before := g.targets[members[i]]; before == nil || !before.Partitions.Equal(next.Partitions) {
			records = append(records, g.Key(targetType, members[i]).Record(next))
		}
	}
	if began := g.begun.with(all, topics); !slices.EqualFunc(began, g.begun, BegunTopic.equal) {
		records = append(records, g.Key(begunType, "").Record(&began))
	}
	return g.WriteTargetAssignments(records, g.Key(targetEpochType, "").Record(&member.TargetEpoch{Epoch: g.Epoch, Timestamp: now}))
}

// wishes are the topics that members read, which assignors know by number, and what each of them
// reads and had.
func (g *group) wishes(members []string, topics offsets.TopicLookup) (all []BegunTopic, sizes assignor.Group) {
	at, ids := make(map[string]int), make(map[[16]byte]int)
	for _, id := range members {
		var one assignor.Member
		for _, name := range g.members[id].Topics {
			t, seen := at[name]
			if !seen {
				topic, n := topics(name)
				if n == 0 {
					continue
				}
				t, at[name], ids[topic] = len(all), len(all), len(all)
				all, sizes.Topics = append(all, BegunTopic{ID: topic, Name: name, Partitions: upTo(n)}), append(sizes.Topics, int32(n))
			}
			one.Topics = append(one.Topics, t)
		}
		slices.Sort(one.Topics)
		sizes.Members = append(sizes.Members, one)
	}
	for i, id := range members {
		if before := g.targets[id]; before != nil {
			for _, p := range before.Partitions.All() {
				if t, there := ids[p.Topic]; there {
					sizes.Members[i].Had = append(sizes.Members[i].Had, assignor.Partition{Topic: t, Index: p.Index})
				}
			}
		}
	}
	return all, sizes
}

func upTo(n int) []int32 {
	all := make([]int32, n)
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

func (t BegunTopic) equal(o BegunTopic) bool {
	return t.ID == o.ID && t.Name == o.Name && t.FirstAdded == o.FirstAdded && slices.Equal(t.Partitions, o.Partitions)
}

// with adds topics, and leaves out those that are gone.
func (v begun) with(more []BegunTopic, topics offsets.TopicLookup) begun {
	var all begun
	for _, t := range v {
		id, n := topics(t.Name)
		if n > 0 && id == t.ID && !slices.ContainsFunc(more, func(o BegunTopic) bool { return o.ID == t.ID }) {
			all = append(all, t)
		}
	}
	all = append(all, v.trackAdded(more)...)
	slices.SortFunc(all, func(a, b BegunTopic) int { return slices.Compare(a.ID[:], b.ID[:]) })
	return all
}

// answer tells a member its epoch and, if it is to know, its assignment. Who came after the last
// one asks again sooner.
func (g *group) answer(r *kmsg.ShareGroupHeartbeatRequest, m *sharer, around member.RequestContext, full bool) *kmsg.ShareGroupHeartbeatResponse {
	out := r.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	id := m.id
	out.MemberID, out.MemberEpoch, out.HeartbeatIntervalMillis = &id, m.Epoch, int32(around.HeartbeatIntervalMS)
	if m.Epoch < g.Epoch {
		out.HeartbeatIntervalMillis = int32(min(around.HeartbeatIntervalMS, max(member.MinHeartbeatIntervalMS, int64(len(g.members)))))
	}
	if !full {
		return out
	}
	assignment := kmsg.NewShareGroupHeartbeatResponseAssignment()
	assignment.TopicPartitions = []kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{}
	for _, t := range m.Assigned {
		topic := kmsg.NewShareGroupHeartbeatResponseAssignmentTopicPartition()
		topic.TopicID, topic.Partitions = t.Topic, t.Indexes
		assignment.TopicPartitions = append(assignment.TopicPartitions, topic)
	}
	out.Assignment = &assignment
	return out
}

// left has a member leave.
func (g *group) left(m *sharer, r *kmsg.ShareGroupHeartbeatRequest) (*kmsg.ShareGroupHeartbeatResponse, *protocol.Error) {
	if err := g.remove(m); err != nil {
		return nil, &protocol.Error{Kafka: err}
	}
	out := r.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	id := r.MemberID
	out.MemberID, out.MemberEpoch = &id, r.MemberEpoch
	return out, nil
}
