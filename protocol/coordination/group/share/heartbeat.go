package share

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/assignor"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// Heartbeat handles a ShareGroupHeartbeat request (KIP-932). Members use it to join, update
// subscriptions, receive assignments and leave.
func (s *Service) Heartbeat(
	now int64, client member.Client, r *kmsg.ShareGroupHeartbeatRequest, ctx member.RequestContext,
	reply coordination.Reply,
) {
	reject := func(err *protocol.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
		out.ErrorCode = err.Kafka.Code
		out.ErrorMessage = protocol.Detail(err)
		return out
	}
	s.manager.HandleRequest(r.GroupID, reply, reject, func() (kmsg.Response, *protocol.Error) {
		return s.handleHeartbeat(now, client, r, ctx)
	})
}

func (s *Service) handleHeartbeat(
	now int64, client member.Client, r *kmsg.ShareGroupHeartbeatRequest, ctx member.RequestContext,
) (*kmsg.ShareGroupHeartbeatResponse, *protocol.Error) {
	if err := validateHeartbeat(r); err != nil {
		return nil, err
	}

	g, err := s.getOrCreateGroup(now, r.GroupID, r.MemberEpoch == member.JoinEpoch)
	if err != nil {
		return nil, err
	}
	m, err := g.getOrCreateMember(r)
	if err != nil {
		return nil, err
	}
	if r.MemberEpoch == member.LeaveEpoch {
		return g.handleLeave(m, r)
	}

	m.Touch(now, ctx.SessionTimeoutMS)
	updated := mergeHeartbeatMetadata(&m.Metadata, client.WithTruncatedID(), r)
	if err := g.updateSubscription(m, updated, ctx); err != nil {
		return nil, err
	}

	// Look up the member again: for a new member, m was a temporary value, and applying its record
	// has created the registered one.
	m = g.members[r.MemberID]
	m.Touch(now, ctx.SessionTimeoutMS)
	previous := m.Assigned
	missedResponse := r.MemberEpoch != m.Epoch
	if err := g.reconcileMember(now, m, ctx); err != nil {
		return nil, &protocol.Error{Kafka: err}
	}

	m.RenewThroughCommit(now, g.Group)
	g.OnSessionRenewed(m.ExpiresAt)

	full := missedResponse || r.SubscribedTopicNames != nil || !m.Assigned.Equal(previous)
	return g.heartbeatResponse(r, m, ctx, full), nil
}

// getOrCreateMember validates and returns the sender of r, creating an unregistered member for a
// join.
func (g *group) getOrCreateMember(r *kmsg.ShareGroupHeartbeatRequest) (*groupMember, *protocol.Error) {
	m := g.members[r.MemberID]
	maxSize := g.service.config.MaxSize
	switch {
	case m == nil && r.MemberEpoch != member.JoinEpoch:
		return nil, protocol.Errorf(kerr.UnknownMemberID, "Member %s is not a member of group %s.", r.MemberID, g.ID)
	case m == nil && len(g.members) >= maxSize:
		return nil, protocol.Errorf(kerr.GroupMaxSizeReached,
			"The share group has reached its maximum capacity of %d members.", maxSize)
	case m == nil:
		return &groupMember{id: r.MemberID}, nil
	case r.MemberEpoch > member.JoinEpoch && r.MemberEpoch != m.Epoch && r.MemberEpoch != m.PreviousEpoch:
		return nil, protocol.Errorf(kerr.FencedMemberEpoch,
			"Share group member epoch %d does not match the current epoch %d. The member must rejoin.",
			r.MemberEpoch, m.Epoch)
	}
	return m, nil
}

// validateHeartbeat checks the fields of r independently of group state.
func validateHeartbeat(r *kmsg.ShareGroupHeartbeatRequest) *protocol.Error {
	sender := member.Identity{Group: r.GroupID, ID: r.MemberID, Rack: r.RackID, Epoch: r.MemberEpoch}
	if err := sender.Validate(); err != nil {
		return err
	}

	switch {
	case r.MemberEpoch < member.LeaveEpoch:
		return protocol.Errorf(kerr.InvalidRequest, "MemberEpoch is invalid.")
	case r.MemberEpoch == member.JoinEpoch && len(r.SubscribedTopicNames) == 0:
		return protocol.Errorf(kerr.InvalidRequest, "SubscribedTopicNames must be set in first request.")
	case len(r.SubscribedTopicNames) > member.MaxSubscribedTopics:
		return protocol.Errorf(kerr.InvalidRequest, "A member can subscribe to at most %d topics.",
			member.MaxSubscribedTopics)
	}

	for _, t := range r.SubscribedTopicNames {
		if len(t) > member.MaxTopicBytes {
			return protocol.Errorf(kerr.InvalidRequest, "Subscribed topic name is too long: %d bytes.", len(t))
		}
	}
	return nil
}

// getOrCreateGroup returns share group id. If create is set, it creates the group or converts a
// group that has no members or offsets.
func (s *Service) getOrCreateGroup(now int64, id string, create bool) (*group, *protocol.Error) {
	if g := s.lookupGroup(id); g != nil {
		return g, nil
	}

	existing := s.manager.Membership(id)
	inUse := existing != nil && (!existing.IsEmpty() || s.manager.HasOffsets(id))
	if !create || inUse {
		return nil, protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found, or not a share group.", id)
	}

	base, err := s.manager.ResetOrCreateGroup(now, id)
	if err != nil {
		return nil, err
	}
	return s.convertGroup(base), nil
}

// mergeHeartbeatMetadata returns a copy of v updated with the fields present in r.
func mergeHeartbeatMetadata(
	v *member.Metadata, client member.Client, r *kmsg.ShareGroupHeartbeatRequest,
) *member.Metadata {
	updated := *v
	updated.ClientID = client.ID
	updated.ClientHost = client.Host
	if r.RackID != nil {
		updated.Rack = r.RackID
	}
	if r.SubscribedTopicNames != nil {
		updated.Topics = member.SortedUnique(r.SubscribedTopicNames)
	}
	return &updated
}

// updateSubscription persists changed member metadata and bumps the group epoch if the change
// affects the assignment.
func (g *group) updateSubscription(
	m *groupMember, updated *member.Metadata, ctx member.RequestContext,
) *protocol.Error {
	var records []coordination.Record
	isNew := g.members[m.id] == nil
	previous := &m.Metadata
	if isNew {
		previous = nil
	}
	if isNew || !m.Metadata.Equal(updated) {
		records = append(records, g.Key(memberType, m.id).Record(&memberMetadata{*updated}))
	}

	changed := len(records) > 0
	if !changed && g.metadataVersion == ctx.Version {
		return nil
	}
	if err := g.CheckWriteBlocked(ctx.Version, changed); err != nil {
		return err
	}

	all := member.CollectMetadata(m.id, updated, g.members)
	if err := member.CheckSubscriptionLimit(all, &m.Metadata, nil); err != nil {
		return err
	}

	hash, _, assignmentBytes := member.ComputeMetadataHash(all, nil, ctx.Topics)
	if changed && !member.FitsMemoryBudget(g.Group, all, previous, nil, ctx.Topics, assignmentBytes) {
		return &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
	}

	if isNew || hash != g.Hash || !slices.Equal(m.Topics, updated.Topics) {
		epoch := &groupEpoch{GroupEpoch: member.GroupEpoch{Epoch: g.NextEpoch(g.Epoch), Hash: hash}}
		records = append(records, g.Key(epochType, "").Record(epoch))
	}
	if err := g.WriteUpdate(ctx.Version, changed, records); err != nil {
		return err
	}

	g.metadataVersion = ctx.Version
	return nil
}

// reconcileMember recomputes an outdated target assignment once the assignment interval has
// elapsed, then gives m its target. Deleted and unsubscribed topics are removed without waiting for the interval.
func (g *group) reconcileMember(now int64, m *groupMember, ctx member.RequestContext) *kerr.Error {
	last := g.targetEpoch
	if g.Epoch > last.Epoch &&
		(last.Epoch == 0 || g.service.config.AssignmentInterval.HasElapsed(g.ID, last.Timestamp, now)) {
		if err := g.updateTargetAssignment(now, ctx.Topics); err != nil {
			return err
		}
	}

	if m.Epoch == g.Epoch {
		return nil
	}

	next := currentAssignment{m.CurrentAssignment}
	if m.Epoch != g.targetEpoch.Epoch {
		next = currentAssignment{m.WithEpoch(g.targetEpoch.Epoch)}
		next.Assigned = nil
		if g.targets[m.id] != nil {
			next.Assigned = g.targets[m.id].Partitions
		}
	}
	if g.Epoch > g.targetEpoch.Epoch {
		next.Assigned = m.filterSubscribed(next.Assigned, ctx.Topics)
	}

	if next.Epoch == m.Epoch && next.Assigned.Equal(m.Assigned) {
		return nil
	}
	return g.Write([]coordination.Record{g.Key(currentType, m.id).Record(&next)})
}

// filterSubscribed returns the partitions of the existing topics that m subscribes to.
func (m *groupMember) filterSubscribed(all member.Partitions, topics offsets.TopicLookup) (kept member.Partitions) {
	subscribed := make(map[[16]byte]bool, len(m.Topics))
	for _, name := range m.Topics {
		id, n := topics(name)
		subscribed[id] = n > 0
	}

	for _, t := range all {
		if subscribed[t.Topic] {
			kept = append(kept, t)
		}
	}
	return kept
}

// updateTargetAssignment runs the assignor and persists the changed targets and initialized
// partitions.
func (g *group) updateTargetAssignment(now int64, topics offsets.TopicLookup) *kerr.Error {
	if !g.Writable() { // avoid computing an unwritable assignment on every heartbeat
		return kerr.CoordinatorNotAvailable
	}

	members := slices.Sorted(maps.Keys(g.members))
	all, spec := g.buildAssignorInput(members, topics)

	var records []coordination.Record
	for i, assigned := range assignor.Simple(spec) {
		var partitions []member.Partition
		for _, p := range assigned {
			partitions = append(partitions, member.Partition{Topic: all[p.Topic].ID, Index: p.Index})
		}
		next := &member.TargetAssignment{Partitions: member.NewPartitions(partitions, nil)}
		if before := g.targets[members[i]]; before == nil || !before.Partitions.Equal(next.Partitions) {
			records = append(records, g.Key(targetType, members[i]).Record(next))
		}
	}

	initialized := g.initialized.mergeTopics(all)
	if !slices.EqualFunc(initialized, g.initialized, InitializedTopic.equal) {
		records = append(records, g.Key(initializedType, "").Record(&initialized))
	}
	return g.WriteTargetAssignments(records,
		g.Key(targetEpochType, "").Record(&member.TargetEpoch{Epoch: g.Epoch, Timestamp: now}))
}

// buildAssignorInput returns the subscribed topics in assignor index order, and the members'
// subscriptions and previous targets.
func (g *group) buildAssignorInput(
	members []string, topics offsets.TopicLookup,
) (all []InitializedTopic, spec assignor.Group) {
	byName := make(map[string]int)
	ids := make(map[[16]byte]int)
	for _, id := range members {
		var memberSpec assignor.Member
		for _, name := range g.members[id].Topics {
			t, seen := byName[name]
			if !seen {
				topic, n := topics(name)
				if n == 0 {
					continue
				}

				t = len(all)
				byName[name] = t
				ids[topic] = t
				all = append(all, InitializedTopic{ID: topic, Name: name, Partitions: partitionRange(n)})
				spec.Topics = append(spec.Topics, int32(n))
			}
			memberSpec.Topics = append(memberSpec.Topics, t)
		}
		slices.Sort(memberSpec.Topics)
		spec.Members = append(spec.Members, memberSpec)
	}

	for i, id := range members {
		if before := g.targets[id]; before != nil {
			for _, p := range before.Partitions.All() {
				if t, exists := ids[p.Topic]; exists {
					spec.Members[i].Previous = append(spec.Members[i].Previous,
						assignor.Partition{Topic: t, Index: p.Index})
				}
			}
		}
	}
	return all, spec
}

func partitionRange(n int) []int32 {
	all := make([]int32, n)
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

func (t InitializedTopic) equal(o InitializedTopic) bool {
	return t.ID == o.ID && t.Name == o.Name && t.FirstAdded == o.FirstAdded && slices.Equal(t.Partitions, o.Partitions)
}

// mergeTopics returns the union of it and added. It retains topics that appear to be deleted, because
// heartbeats may use stale metadata; see Service.PruneDeletedTopics.
func (it initializedTopics) mergeTopics(added []InitializedTopic) initializedTopics {
	return it.withChanges(it.trackAdded(added), nil)
}

// heartbeatResponse builds a response with the member's epoch and, if full is set, its assignment.
// The heartbeat interval is shortened while an assignment is pending.
func (g *group) heartbeatResponse(
	r *kmsg.ShareGroupHeartbeatRequest, m *groupMember, ctx member.RequestContext, full bool,
) *kmsg.ShareGroupHeartbeatResponse {
	out := r.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	id := m.id
	out.MemberID = &id
	out.MemberEpoch = m.Epoch
	out.HeartbeatIntervalMillis = int32(ctx.HeartbeatIntervalMS)
	if m.Epoch < g.Epoch {
		expeditedMS := max(member.MinHeartbeatIntervalMS, int64(len(g.members)))
		out.HeartbeatIntervalMillis = int32(min(ctx.HeartbeatIntervalMS, expeditedMS))
	}

	if !full {
		return out
	}

	assignment := kmsg.NewShareGroupHeartbeatResponseAssignment()
	assignment.TopicPartitions = []kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{}
	for _, t := range m.Assigned {
		topic := kmsg.NewShareGroupHeartbeatResponseAssignmentTopicPartition()
		topic.TopicID = t.Topic
		topic.Partitions = t.Indexes
		assignment.TopicPartitions = append(assignment.TopicPartitions, topic)
	}
	out.Assignment = &assignment
	return out
}

// handleLeave removes m and returns the response to its leave heartbeat.
func (g *group) handleLeave(
	m *groupMember, r *kmsg.ShareGroupHeartbeatRequest,
) (*kmsg.ShareGroupHeartbeatResponse, *protocol.Error) {
	if err := g.removeMembers(m); err != nil {
		return nil, &protocol.Error{Kafka: err}
	}

	out := r.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	id := r.MemberID
	out.MemberID = &id
	out.MemberEpoch = r.MemberEpoch
	return out, nil
}
