package consumer

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// group is the kind of group whose coordinator assigns partitions to its members, who say in
// heartbeats what they read and what they have (KIP-848). Nobody waits for anybody: a member moves
// towards its target one heartbeat at a time, and a partition is given to its next owner after the
// one before said that it gave it up, or was removed.
//
// There are three epochs. That of the group grows when something changes that the assignment rests
// on. Targets are decided for an epoch of the group. A member has the epoch of the last target that
// it has begun to follow, or the one before while it has something to give up.
type group struct {
	member.BaseGroup
	in *Groups
	member.GroupEpoch
	targeted member.TargetEpoch
	members  map[string]*subscribed
	targets  map[string]*member.TargetAssignment // by member id
	matches  map[string]*member.ResolvedRegex    // by regular expression
	static   map[string]string                   // member id by instance id
	// owners are the members that have partitions, or have still to give them up
	owners map[member.Partition]string
	modern int // members that use the consumer protocol

	// What no record says. seen are the topics by which hash is right, as Surroundings.Version; 0 if
	// they are to be looked at.
	seen  uint64
	ids   map[string][16]byte // of the topics that members read, as of seen
	looks map[string]*look    // by regular expression
	// free says that a member is gone since the last assignment, whose partitions nobody reads, and
	// hurried when that was last a reason to decide before it was time
	free    bool
	hurried int64
	stays   int32 // the last epoch in which it could not become a classic group
}

// subscribed is a member of such a group.
type subscribed struct {
	id string
	member.Metadata
	member.CurrentAssignment

	member.Session

	revokeBy int64 // when it must have given up what it is to give up, 0 if nothing
	joinBy   int64 // when it must have joined again, in the classic protocol, 0 if it need not
	comesAt  int64 // when its next heartbeat is due

	connection uint64 // the newest one that a heartbeat of it came by
}

// Groups takes the requests of the consumer protocol for the groups of one partition, and
// those of the classic protocol: a consumer group may have members of either.
type Groups struct {
	all     *offsets.Manager
	classic *classic.Groups
	config  Config
	newID   func() string // for members that bring none
}

// New makes the consumer kind of some groups; those that it has not are classic's.
func New(all *offsets.Manager, classic *classic.Groups, config Config, newID func() string) *Groups {
	return &Groups{all, classic, config, newID}
}

// turn makes a group one of this kind, without members.
func (c *Groups) turn(in *offsets.Group) *group {
	g := &group{
		BaseGroup: member.BaseGroup{Group: in}, in: c, members: make(map[string]*subscribed), targets: make(map[string]*member.TargetAssignment), matches: make(map[string]*member.ResolvedRegex),
		static: make(map[string]string), owners: make(map[member.Partition]string), looks: make(map[string]*look),
	}
	in.SetMembership(g)
	return g
}

// group returns a group if there is one of this id and the consumer kind, or nil.
func (c *Groups) group(id string) *group {
	g, _ := c.all.Membership(id).(*group)
	return g
}

// Decode reads a record of a group of this kind, nil if it is none.
func (c *Groups) Decode(r coordination.Record) (coordination.Change, error) {
	return member.Decode(c.all, types, c.turn, r)
}

func (g *group) state() string {
	switch {
	case len(g.members) == 0:
		return member.EmptyState
	case g.Epoch > g.targeted.Epoch:
		return member.AssigningState
	}
	for _, m := range g.members {
		if m.State != member.Stable || m.Epoch != g.targeted.Epoch {
			return member.ReconcilingState
		}
	}
	return member.StableState
}

// Type implements offsets.Kind.
func (g *group) Type() string { return offsets.Consumer }

// Summary implements offsets.Kind.
func (g *group) Summary() offsets.Summary {
	return offsets.Summary{State: g.state(), ProtocolType: classic.ConsumerType, Members: len(g.members), Epoch: g.Epoch, AssignmentTime: g.targeted.Timestamp}
}

// IsEmpty implements offsets.Kind.
func (g *group) IsEmpty() bool { return len(g.members) == 0 }

// ValidateOffsetCommit implements offsets.Kind. Who is no member may commit while nobody is one. A member may
// commit in an epoch before its own what it has had since then (KIP-1251): it need not have learned
// of its epoch yet.
func (g *group) ValidateOffsetCommit(_ int64, r *kmsg.OffsetCommitRequest) *kerr.Error {
	if r.Generation < 0 && len(g.members) == 0 {
		return nil
	}
	m := g.members[r.MemberID]
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case r.Generation == m.Epoch, m.Classic == nil && r.Generation < m.Epoch && g.had(m, r):
		return nil
	case m.Classic != nil || r.Version < 9: // which knows of no epochs
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}

// had reports whether a member has had all partitions of a request since the epoch that it names.
func (g *group) had(m *subscribed, r *kmsg.OffsetCommitRequest) bool {
	for _, t := range r.Topics {
		id, known := g.ids[t.Topic]
		for _, p := range t.Partitions {
			at := member.Partition{Topic: id, Index: p.Partition}
			since, has := m.Assigned.Epoch(at)
			if !has {
				since, has = m.Revoking.Epoch(at)
			}
			if !known || !has || since == 0 || since > r.Generation {
				return false
			}
		}
	}
	return true
}

// ValidateOffsetFetch implements offsets.Kind.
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

// SubscriptionFilter implements offsets.Kind.
func (g *group) SubscriptionFilter() (func(topic string) bool, *kerr.Error) {
	var all []*member.Metadata
	for _, m := range g.members {
		all = append(all, &m.Metadata)
	}
	topics := make(map[string]bool)
	member.ForEachSubscribedTopic(all, g.matches, func(name string) { topics[name] = true })
	return func(topic string) bool { return topics[topic] }, nil
}

// OffsetRetentionStart implements offsets.Kind.
func (g *group) OffsetRetentionStart() (until func(topic string) int64, ok bool) {
	consumed, _ := g.SubscriptionFilter()
	return g.RetainWhileSubscribed(consumed), true
}

// Tombstones implements offsets.Kind. The group's epoch is the last to go, as in Kafka: it is what
// makes a group.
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
	for _, regex := range slices.Sorted(maps.Keys(g.matches)) {
		records = append(records, g.Key(regexType, regex).Record(nil))
	}
	return append(records, g.Key(epochType, "").Record(nil))
}

// inOrder returns the members as assignors want them, and as they are shown: static ones by
// instance id, then the others by id.
func (g *group) inOrder() []*subscribed {
	return slices.SortedFunc(maps.Values(g.members), func(a, b *subscribed) int {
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
