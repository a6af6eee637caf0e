package share

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// group is the membership of a share group (KIP-932). Several members can consume a partition,
// whose leader delivers each record to one of them. No revocation is needed, so members receive
// their targets immediately.
type group struct {
	member.BaseGroup
	service *Service
	member.GroupEpoch
	targetEpoch member.TargetEpoch
	members     map[string]*groupMember
	targets     map[string]*member.TargetAssignment // by member id
	initialized initializedTopics

	// metadataVersion is the RequestContext.Version for which Hash is valid, or 0 to force a
	// refresh.
	metadataVersion uint64
}

// groupMember is a share group member.
type groupMember struct {
	id string
	member.Metadata
	member.CurrentAssignment
	member.Session
}

// Config holds the Kafka settings for share groups.
type Config struct {
	// SessionTimeoutMS returns a group's session timeout. It applies after failover until a member
	// sends a heartbeat.
	SessionTimeoutMS func(group string) int64
	MaxSize          int
	// AssignmentInterval is the minimum time between assignments.
	AssignmentInterval member.Interval
	// Topics resolves names in the latest metadata for PruneDeletedTopics. Nil disables pruning.
	Topics offsets.TopicLookup
}

// Service handles share group requests for one coordinator partition.
type Service struct {
	manager *offsets.Manager
	config  Config
}

// New returns a Service for the share groups in manager.
func New(manager *offsets.Manager, config Config) *Service {
	return &Service{manager: manager, config: config}
}

// convertGroup makes base an empty share group.
func (s *Service) convertGroup(base *offsets.Group) *group {
	g := &group{
		BaseGroup: member.BaseGroup{Group: base},
		service:   s,
		members:   make(map[string]*groupMember),
		targets:   make(map[string]*member.TargetAssignment),
	}
	base.SetMembership(g)
	return g
}

// lookupGroup returns the share group with this ID, or nil.
func (s *Service) lookupGroup(id string) *group {
	g, _ := s.manager.Membership(id).(*group)
	return g
}

// Decode decodes a share group record. It returns nil for other record types.
func (s *Service) Decode(r coordination.Record) (coordination.Change, error) {
	return member.Decode(s.manager, recordTypes, s.convertGroup, r)
}

func (g *group) state() string {
	if len(g.members) == 0 {
		return member.EmptyState
	}
	return member.StableState
}

// Type implements offsets.Membership.
func (g *group) Type() string { return offsets.Share }

// Summary implements offsets.Membership.
func (g *group) Summary() offsets.Summary {
	return offsets.Summary{
		State:          g.state(),
		ProtocolType:   "share",
		Members:        len(g.members),
		Epoch:          g.Epoch,
		AssignmentTime: g.targetEpoch.Timestamp,
	}
}

// IsEmpty implements offsets.Membership.
func (g *group) IsEmpty() bool { return len(g.members) == 0 }

// ValidateOffsetCommit implements offsets.Membership. It always fails because partition leaders
// track share group progress.
func (g *group) ValidateOffsetCommit(int64, *kmsg.OffsetCommitRequest) *kerr.Error {
	return kerr.GroupIDNotFound
}

// ValidateOffsetFetch implements offsets.Membership.
func (g *group) ValidateOffsetFetch(string, int32) *kerr.Error { return kerr.GroupIDNotFound }

// SubscriptionFilter implements offsets.Membership.
func (g *group) SubscriptionFilter() (func(topic string) bool, *kerr.Error) {
	return nil, kerr.GroupIDNotFound
}

// OffsetRetentionStart implements offsets.Membership. Share groups never expire.
func (g *group) OffsetRetentionStart() (startTime func(topic string) int64, ok bool) {
	return nil, false
}

// Tombstones implements offsets.Membership. The group epoch record is deleted last.
func (g *group) Tombstones() (records []coordination.Record) {
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		records = append(records, g.memberTombstones(id)...)
	}
	return append(records, g.TombstonesFor("", targetEpochType, initializedType, epochType)...)
}

func (g *group) memberTombstones(member string) []coordination.Record {
	return g.TombstonesFor(member, currentType, targetType, memberType)
}

// Identify implements member.Timed.
func (m *groupMember) Identify() (id, clientID, clientHost string) {
	return m.id, m.ClientID, m.ClientHost
}

// Deadline implements offsets.Membership.
func (g *group) Deadline() int64 { return member.Deadline(g.members) }

// Expire implements offsets.Membership.
func (g *group) Expire(now int64) {
	members := slices.SortedFunc(maps.Values(g.members), func(a, b *groupMember) int { return cmp.Compare(a.id, b.id) })
	remove := func(_ int64, expired ...*groupMember) *kerr.Error { return g.removeMembers(expired...) }
	member.Expire(g.Group, now, members, remove)
}

// removeMembers deletes members and bumps the group epoch.
func (g *group) removeMembers(removed ...*groupMember) *kerr.Error {
	var records []coordination.Record
	for _, m := range removed {
		records = append(records, g.memberTombstones(m.id)...)
	}

	epoch := &groupEpoch{GroupEpoch: member.GroupEpoch{Epoch: g.Epoch + 1, Hash: g.Hash}}
	err := g.WriteMemberRemovals(records, g.Key(epochType, "").Record(epoch))
	if err == nil {
		g.metadataVersion = 0
	}
	return err
}

// ShiftDeadlines implements offsets.Membership.
func (g *group) ShiftDeadlines(deltaMS int64) {
	for _, m := range g.members {
		m.ShiftDeadlines(deltaMS)
	}
}

// OnLoaded implements offsets.Membership. It restarts all sessions.
func (g *group) OnLoaded(now int64) {
	for _, m := range g.members {
		m.SessionMS = g.service.config.SessionTimeoutMS(g.ID)
		m.ExpiresAt = now + m.SessionMS
	}
}
