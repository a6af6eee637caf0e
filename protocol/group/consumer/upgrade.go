package consumer

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// upgrade makes a classic group whose members are consumers one of this kind, as somebody joins by
// its protocol. Its members stay, with what they have, and their generation is the epoch.
// Who waits for a rebalance is told to join again.
func (c *Service) upgrade(now int64, old *classic.Group, topics offsets.TopicLookup) *kerr.Error {
	is := old.Generation()
	if c.config.DisableMixedGroups || c.config.DisableUpgrade || is.ProtocolType != classic.ConsumerType || len(is.Members) > c.config.MaxSize {
		return kerr.GroupIDNotFound
	}
	epoch := max(is.Number, 1)
	taken := make(map[member.Partition]bool)
	in := func(t *member.RecordType, subject string) member.Key {
		return member.Key{RecordType: t, Group: old.ID, Subject: subject}
	}
	records := old.Tombstones()
	var all []*member.Metadata
	for i := range is.Members {
		m := &is.Members[i]
		updated, has, ok := asReader(m, topics)
		if !ok {
			return kerr.GroupIDNotFound
		}
		all = append(all, updated)
		var keeps []member.Partition
		for _, p := range has {
			if !taken[p] { // leaders may err
				taken[p] = true
				keeps = append(keeps, p)
			}
		}
		since := func(member.Partition) int32 { return epoch }
		records = append(records, in(memberType, m.ID).Record(updated), in(targetType, m.ID).Record(&member.TargetAssignment{Partitions: member.NewPartitions(keeps, nil)}),
			in(currentType, m.ID).Record(&member.CurrentAssignment{Epoch: epoch, PreviousEpoch: epoch, Assigned: member.NewPartitions(keeps, since)}))
	}
	if member.CountSubscriptions(all, nil) > member.MaxGroupSubscriptions {
		return kerr.GroupMaxSizeReached
	}
	records = append(records, in(epochType, "").Record(&member.GroupEpoch{Epoch: epoch}), in(targetEpochType, "").Record(&member.TargetEpoch{Epoch: epoch}))
	if !c.manager.Writable() {
		return kerr.CoordinatorNotAvailable
	}
	old.Abandon(kerr.RebalanceInProgress)
	if err := old.Write(records); err != nil {
		return err
	}
	c.lookupGroup(old.ID).OnLoaded(max(now, c.manager.LoadedAt())) // no session ends sooner than it was to
	return nil
}

// asReader is a member as one of a consumer group, and what it has: by the last assignment, or, if
// that was taken back, by what it said when it joined.
func asReader(m *classic.Member, topics offsets.TopicLookup) (updated *member.Metadata, has []member.Partition, ok bool) {
	if len(m.Protocols) == 0 {
		return nil, nil, false
	}
	var is kmsg.ConsumerMemberMetadata
	if err := is.ReadFrom(m.Protocols[0].Metadata); err != nil {
		return nil, nil, false
	}
	updated = &member.Metadata{
		Instance: m.Instance, Rack: is.Rack, ClientID: m.ClientID, ClientHost: m.ClientHost, Topics: member.SortedUnique(is.Topics), RebalanceMS: m.RebalanceMS,
		Classic: &member.ClassicMetadata{SessionMS: m.SessionMS},
	}
	for _, p := range m.Protocols {
		updated.Classic.Protocols = append(updated.Classic.Protocols, member.ClassicProtocol{Name: p.Name, Metadata: p.Metadata})
	}
	add := func(topic string, indexes []int32) {
		id, n := topics(topic)
		for _, i := range indexes {
			if i >= 0 && int(i) < n {
				has = append(has, member.Partition{Topic: id, Index: i})
			}
		}
	}
	var assigned kmsg.ConsumerMemberAssignment
	if len(m.Assignment) > 0 && assigned.ReadFrom(m.Assignment) == nil {
		for _, t := range assigned.Topics {
			add(t.Topic, t.Partitions)
		}
		return updated, has, true
	}
	for _, t := range is.OwnedPartitions {
		add(t.Topic, t.Partitions)
	}
	return updated, has, true
}
