package consumer

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// group is the membership of a consumer group (KIP-848). There is no group-wide barrier: each
// member moves toward its target one heartbeat at a time. A partition is reassigned after its
// previous owner acknowledges the revocation or is removed.
//
// The group epoch increases when an assignment input changes. The target epoch is the group epoch
// of the last computed assignment. A member's epoch advances to the target epoch once it has no
// partitions left to revoke.
type group struct {
	member.BaseGroup
	service *Service
	member.GroupEpoch
	targetEpoch member.TargetEpoch
	members     map[string]*groupMember
	targets     map[string]*member.TargetAssignment // by member id
	regexes     map[string]*member.ResolvedRegex    // by regular expression
	static      map[string]string                   // member id by instance id
	// owners maps assigned and revoking partitions to member IDs.
	owners          map[member.Partition]string
	nonClassicCount int // members that use the consumer protocol

	// The remaining fields are volatile. metadataVersion is the RequestContext.Version for which
	// Hash is valid, or 0 to force a refresh.
	metadataVersion uint64
	topicIDs        map[string][16]byte         // subscribed topics as of metadataVersion
	regexCache      map[string]*regexCacheEntry // by regular expression
	// hasUnownedPartitions is set if a member has left since the last assignment. lastExpeditedAt
	// is the last time that this bypassed the assignment interval.
	hasUnownedPartitions bool
	lastExpeditedAt      int64
	failedDowngradeEpoch int32 // last group epoch in which a downgrade failed
}

// groupMember is a consumer group member.
type groupMember struct {
	id string
	member.Metadata
	member.CurrentAssignment

	member.Session

	nextHeartbeatAt int64 // expected time of the next heartbeat

	connection uint64 // newest connection that carried a heartbeat
}

// Service handles consumer protocol requests for one coordinator partition. It also routes classic
// protocol requests, because a consumer group can have members of both protocols.
type Service struct {
	manager *offsets.Manager
	classic *classic.Service
	config  Config
	newID   func() string // generates IDs for members that do not supply one
}

// New returns a Service for the consumer groups in manager. It delegates requests for classic
// groups to classic.
func New(manager *offsets.Manager, classic *classic.Service, config Config, newID func() string) *Service {
	return &Service{manager: manager, classic: classic, config: config, newID: newID}
}

// convertGroup makes base an empty consumer group.
func (s *Service) convertGroup(base *offsets.Group) *group {
	g := &group{
		BaseGroup:  member.BaseGroup{Group: base},
		service:    s,
		members:    make(map[string]*groupMember),
		targets:    make(map[string]*member.TargetAssignment),
		regexes:    make(map[string]*member.ResolvedRegex),
		static:     make(map[string]string),
		owners:     make(map[member.Partition]string),
		regexCache: make(map[string]*regexCacheEntry),
	}
	base.SetMembership(g)
	return g
}

// lookupGroup returns the consumer group with this ID, or nil.
func (s *Service) lookupGroup(id string) *group {
	g, _ := s.manager.Membership(id).(*group)
	return g
}

// Decode decodes a consumer group record. It returns nil for other record types.
func (s *Service) Decode(r coordination.Record) (coordination.Change, error) {
	return member.Decode(s.manager, recordTypes, s.convertGroup, r)
}

func (g *group) state() string {
	switch {
	case len(g.members) == 0:
		return member.EmptyState
	case g.Epoch > g.targetEpoch.Epoch:
		return member.AssigningState
	}

	for _, m := range g.members {
		if m.State != member.Stable || m.Epoch != g.targetEpoch.Epoch {
			return member.ReconcilingState
		}
	}
	return member.StableState
}

// Type implements offsets.Membership.
func (g *group) Type() string { return offsets.Consumer }

// Summary implements offsets.Membership.
func (g *group) Summary() offsets.Summary {
	return offsets.Summary{
		State:          g.state(),
		ProtocolType:   classic.ConsumerType,
		Members:        len(g.members),
		Epoch:          g.Epoch,
		AssignmentTime: g.targetEpoch.Timestamp,
	}
}

// IsEmpty implements offsets.Membership.
func (g *group) IsEmpty() bool { return len(g.members) == 0 }

// ValidateOffsetCommit implements offsets.Membership. Non-members may commit only to an empty
// group. A member that has not received its latest epoch may use an older epoch for partitions that
// it has owned since then (KIP-1251).
func (g *group) ValidateOffsetCommit(_ int64, r *kmsg.OffsetCommitRequest) *kerr.Error {
	if r.Generation < 0 && len(g.members) == 0 {
		return nil
	}

	m := g.members[r.MemberID]
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case m.Classic == nil && r.Version < offsets.MemberEpochCommitVersion:
		return kerr.UnsupportedVersion
	case r.Generation == m.Epoch, m.Classic == nil && r.Generation < m.Epoch && g.ownedSinceEpoch(m, r):
		return nil
	case m.Classic != nil: // the client does not support member epochs
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}

// ownedSinceEpoch reports whether m has owned every partition in r since the request's epoch.
func (g *group) ownedSinceEpoch(m *groupMember, r *kmsg.OffsetCommitRequest) bool {
	for _, t := range r.Topics {
		id, known := g.topicIDs[t.Topic]
		for _, p := range t.Partitions {
			partition := member.Partition{Topic: id, Index: p.Partition}
			assignedEpoch, has := m.Assigned.Epoch(partition)
			if !has {
				assignedEpoch, has = m.Revoking.Epoch(partition)
			}

			if !known || !has || assignedEpoch == 0 || assignedEpoch > r.Generation {
				return false
			}
		}
	}
	return true
}

// ValidateOffsetFetch implements offsets.Membership.
func (g *group) ValidateOffsetFetch(member string, epoch int32) *kerr.Error {
	m := g.members[member]
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case m.Epoch == epoch:
		return nil
	case m.Classic != nil:
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}

// SubscriptionFilter implements offsets.Membership.
func (g *group) SubscriptionFilter() (func(topic string) bool, *kerr.Error) {
	var all []*member.Metadata
	for _, m := range g.members {
		all = append(all, &m.Metadata)
	}

	topics := make(map[string]bool)
	member.ForEachSubscribedTopic(all, g.regexes, func(name string) { topics[name] = true })
	return func(topic string) bool { return topics[topic] }, nil
}

// OffsetRetentionStart implements offsets.Membership.
func (g *group) OffsetRetentionStart() (startTime func(topic string) int64, ok bool) {
	consumed, _ := g.SubscriptionFilter()
	return g.RetainWhileSubscribed(consumed), true
}

// Tombstones implements offsets.Membership. As in Kafka, the group epoch record is deleted last
// because it defines the group's existence.
func (g *group) Tombstones() (records []coordination.Record) {
	for _, t := range []*member.RecordType{currentType, targetType} {
		for _, id := range slices.Sorted(maps.Keys(g.members)) {
			records = append(records, g.Key(t, id).Record(nil))
		}
	}
	records = append(records, g.Key(targetEpochType, "").Record(nil))

	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		records = append(records, g.Key(memberType, id).Record(nil))
	}
	for _, regex := range slices.Sorted(maps.Keys(g.regexes)) {
		records = append(records, g.Key(regexType, regex).Record(nil))
	}

	return append(records, g.Key(epochType, "").Record(nil))
}

// sortedMembers returns static members by instance ID, followed by dynamic members by member ID.
// Assignors and Describe use this order.
func (g *group) sortedMembers() []*groupMember {
	return slices.SortedFunc(maps.Values(g.members), func(a, b *groupMember) int {
		switch {
		case a.Instance != nil && b.Instance != nil:
			return cmp.Or(cmp.Compare(*a.Instance, *b.Instance), cmp.Compare(a.id, b.id))
		case a.Instance != nil:
			return -1
		case b.Instance != nil:
			return 1
		}
		return cmp.Compare(a.id, b.id)
	})
}
