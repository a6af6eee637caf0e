package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// upgradeClassicGroup converts a classic group when a consumer protocol member joins. Members
// retain their partitions and the generation becomes the epoch. Pending requests fail with
// REBALANCE_IN_PROGRESS.
func (s *Service) upgradeClassicGroup(now int64, old *classic.Group, topics offsets.TopicLookup) *kerr.Error {
	generation := old.Generation()
	allowed := !s.config.DisableMixedGroups && !s.config.DisableUpgrade
	if !allowed || generation.ProtocolType != classic.ConsumerType || len(generation.Members) > s.config.MaxSize {
		return kerr.GroupIDNotFound
	}

	// A group in its first rebalance has generation 0, which as a member epoch would mean a join.
	epoch := max(generation.Number, 1)
	taken := make(map[member.Partition]bool)
	key := func(t *member.RecordType, subject string) member.Key {
		return member.Key{RecordType: t, Group: old.ID, Subject: subject}
	}
	records := old.Tombstones()

	var all []*member.Metadata
	for i := range generation.Members {
		m := &generation.Members[i]
		metadata, owned, ok := fromClassicMember(m, topics)
		if !ok {
			return kerr.GroupIDNotFound
		}
		all = append(all, metadata)

		var retained []member.Partition
		for _, p := range owned {
			if !taken[p] { // the leader may have assigned it twice
				taken[p] = true
				retained = append(retained, p)
			}
		}

		assignedEpoch := func(member.Partition) int32 { return epoch }
		records = append(records, key(memberType, m.ID).Record(metadata),
			key(targetType, m.ID).Record(&member.TargetAssignment{Partitions: member.NewPartitions(retained, nil)}),
			key(currentType, m.ID).Record(&member.CurrentAssignment{
				Epoch:         epoch,
				PreviousEpoch: epoch,
				Assigned:      member.NewPartitions(retained, assignedEpoch),
			}))
	}

	if member.CountSubscriptions(all, nil) > member.MaxGroupSubscriptions {
		return kerr.GroupMaxSizeReached
	}

	records = append(records, key(epochType, "").Record(&member.GroupEpoch{Epoch: epoch}),
		key(targetEpochType, "").Record(&member.TargetEpoch{Epoch: epoch}))

	// The write discards the classic members, so their waiting requests must be failed before it.
	// That cannot be undone, so rule out a read-only log first.
	if !s.manager.Writable() {
		return kerr.CoordinatorNotAvailable
	}
	old.Abandon(kerr.RebalanceInProgress)
	if err := old.Write(records); err != nil {
		return err
	}
	s.lookupGroup(old.ID).OnLoaded(max(now, s.manager.LoadedAt())) // do not shorten sessions
	return nil
}

// hasAssignmentUserData reports whether any consumer's assignment contains user data. Custom
// assignors depend on that data, and an upgrade would discard it.
func hasAssignmentUserData(g *classic.Group) bool {
	generation := g.Generation()
	return generation.ProtocolType == classic.ConsumerType &&
		slices.ContainsFunc(generation.Members, func(m classic.Member) bool {
			var assignment kmsg.ConsumerMemberAssignment
			return assignment.ReadFrom(m.Assignment) == nil && len(assignment.UserData) > 0
		})
}

// fromClassicMember returns the metadata and owned partitions of m. The partitions come from its
// last assignment or, if that was cleared, from its JoinGroup subscription.
func fromClassicMember(
	m *classic.Member, topics offsets.TopicLookup,
) (metadata *member.Metadata, owned []member.Partition, ok bool) {
	if len(m.Protocols) == 0 {
		return nil, nil, false
	}
	var subscription kmsg.ConsumerMemberMetadata
	if err := subscription.ReadFrom(m.Protocols[0].Metadata); err != nil {
		return nil, nil, false
	}

	metadata = newClassicMetadata(m, &subscription)

	add := func(topic string, indexes []int32) {
		id, n := topics(topic)
		for _, i := range indexes {
			if i >= 0 && int(i) < n {
				owned = append(owned, member.Partition{Topic: id, Index: i})
			}
		}
	}

	var assigned kmsg.ConsumerMemberAssignment
	if len(m.Assignment) > 0 && assigned.ReadFrom(m.Assignment) == nil {
		for _, t := range assigned.Topics {
			add(t.Topic, t.Partitions)
		}
		return metadata, owned, true
	}
	for _, t := range subscription.OwnedPartitions {
		add(t.Topic, t.Partitions)
	}
	return metadata, owned, true
}

// newClassicMetadata returns the consumer group metadata of a classic protocol member.
func newClassicMetadata(m *classic.Member, subscription *kmsg.ConsumerMemberMetadata) *member.Metadata {
	metadata := &member.Metadata{
		Instance:    m.Instance,
		Rack:        subscription.Rack,
		ClientID:    m.ClientID,
		ClientHost:  m.ClientHost,
		Topics:      member.SortedUnique(subscription.Topics),
		RebalanceMS: m.RebalanceMS,
		Classic:     &member.ClassicMetadata{SessionMS: m.SessionMS},
	}
	for _, p := range m.Protocols {
		metadata.Classic.Protocols = append(metadata.Classic.Protocols,
			member.ClassicProtocol{Name: p.Name, Metadata: p.Metadata})
	}
	return metadata
}
