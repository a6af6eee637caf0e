package share

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// group is the kind of group whose members share the records of partitions (KIP-932), not the
// partitions: several may read the same one, whose leader gives each record to one of them. So
// nobody has to give anything up before another one gets it, and a member has its target at once.
type group struct {
	member.BaseGroup
	in *Groups
	member.GroupEpoch
	targeted member.TargetEpoch
	members  map[string]*sharer
	targets  map[string]*member.TargetAssignment // by member id
	begun    begun

	// seen are the topics by which hash is right, as Surroundings.Version; 0 has them looked at
	seen uint64
}

// sharer is a member of such a group.
type sharer struct {
	id string
	member.Metadata
	member.CurrentAssignment
	member.Session
}

// Config bounds share groups, by Kafka's settings.
type Config struct {
	// SessionTimeoutMS returns a group's session timeout. It is for members that are not heard of
	// after a coordinator took over.
	SessionTimeoutMS func(group string) int64
	MaxSize          int
	// AssignmentInterval is as in consumer.Config.
	AssignmentInterval member.Interval
}

// Groups takes the requests of share groups, of one partition.
type Groups struct {
	all    *offsets.Manager
	config Config
}

// New makes the share kind of some groups.
func New(all *offsets.Manager, config Config) *Groups { return &Groups{all, config} }

// turn makes a group one of this kind, without members.
func (c *Groups) turn(in *offsets.Group) *group {
	g := &group{BaseGroup: member.BaseGroup{Group: in}, in: c, members: make(map[string]*sharer), targets: make(map[string]*member.TargetAssignment)}
	in.SetMembership(g)
	return g
}

// group returns a group if there is one of this id and the share kind, or nil.
func (c *Groups) group(id string) *group {
	g, _ := c.all.Membership(id).(*group)
	return g
}

// Decode reads a record of a group of this kind, nil if it is none.
func (c *Groups) Decode(r coordination.Record) (coordination.Change, error) {
	return member.Decode(c.all, types, c.turn, r)
}

func (g *group) state() string {
	if len(g.members) == 0 {
		return member.EmptyState
	}
	return member.StableState
}

// Type implements offsets.Kind.
func (g *group) Type() string { return offsets.Share }

// Summary implements offsets.Kind.
func (g *group) Summary() offsets.Summary {
	return offsets.Summary{State: g.state(), ProtocolType: "share", Members: len(g.members), Epoch: g.Epoch, AssignmentTime: g.targeted.Timestamp}
}

// IsEmpty implements offsets.Kind.
func (g *group) IsEmpty() bool { return len(g.members) == 0 }

// ValidateOffsetCommit implements offsets.Kind: what is done with is known where the partitions are led.
func (g *group) ValidateOffsetCommit(int64, *kmsg.OffsetCommitRequest) *kerr.Error {
	return kerr.GroupIDNotFound
}

// ValidateOffsetFetch implements offsets.Kind.
func (g *group) ValidateOffsetFetch(string, int32) *kerr.Error { return kerr.GroupIDNotFound }

// SubscriptionFilter implements offsets.Kind.
func (g *group) SubscriptionFilter() (func(topic string) bool, *kerr.Error) {
	return nil, kerr.GroupIDNotFound
}

// OffsetRetentionStart implements offsets.Kind: where a group is in its partitions is kept until somebody deletes
// it.
func (g *group) OffsetRetentionStart() (until func(topic string) int64, ok bool) { return nil, false }

// Tombstones implements offsets.Kind. The group's epoch is the last to go.
func (g *group) Tombstones() (records []coordination.Record) {
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		records = append(records, g.without(id)...)
	}
	return append(records, g.TombstonesFor("", targetEpochType, begunType, epochType)...)
}

func (g *group) without(member string) []coordination.Record {
	return g.TombstonesFor(member, currentType, targetType, memberType)
}

// Deadline implements offsets.Kind.
func (g *group) Deadline() (next int64) {
	for _, m := range g.members {
		if m.PendingResponses == 0 {
			next = coordination.EarlierDeadline(next, m.ExpiresAt)
		}
	}
	return next
}

// Expire implements offsets.Kind.
func (g *group) Expire(now int64) {
	var gone []*sharer
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		if m := g.members[id]; m.PendingResponses == 0 && m.ExpiresAt <= now {
			gone = append(gone, m)
		}
	}
	if len(gone) == 0 || g.remove(gone...) == nil {
		return
	}
	for _, m := range gone {
		member.PostponeExpired(now, &m.ExpiresAt)
	}
}

// remove takes members out.
func (g *group) remove(gone ...*sharer) *kerr.Error {
	var records []coordination.Record
	for _, m := range gone {
		records = append(records, g.without(m.id)...)
	}
	err := g.WriteMemberRemovals(records, g.Key(epochType, "").Record(&groupEpoch{member.GroupEpoch{Epoch: g.Epoch + 1, Hash: g.Hash}}))
	if err == nil {
		g.seen = 0
	}
	return err
}

// ShiftDeadlines implements offsets.Kind.
func (g *group) ShiftDeadlines(by int64) {
	for _, m := range g.members {
		m.ExpiresAt += by
	}
}

// OnLoaded implements offsets.Kind: sessions begin anew.
func (g *group) OnLoaded(now int64) {
	for _, m := range g.members {
		m.SessionMS = g.in.config.SessionTimeoutMS(g.ID)
		m.ExpiresAt = now + m.SessionMS
	}
}
