package streams

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// group is the kind of group whose members are one Kafka Streams application (KIP-1071). They say
// what the application does, its topology, and the coordinator divides that into tasks, has the
// topics made that lie between them, and gives tasks to members as a consumer group does with
// partitions, and the epochs are the same.
type group struct {
	member.BaseGroup
	in *Groups
	groupEpoch
	targeted member.TargetEpoch
	shape    *topology.Topology // nil before the first member
	digest   digest             // of shape
	reads    map[string]string  // the subtopology that reads a topic
	// description is that of shape, nil until a member has sent one
	description *topology.Description
	members     map[string]*worker
	targets     map[string]work   // by member id
	static      map[string]string // member id by instance id
	// does are the members that do tasks, or have still to give them up, and holds all those that have
	// anything of one on their disk in use
	does  map[task]string
	holds map[task][]string

	// What no record says. seen are the topics that plan is of, as Surroundings.Version; 0 if they are
	// to be looked at.
	seen   uint64
	plan   topology.Planned
	waits  int64  // until when a new group waits for more members, 0 if it does not
	ends   string // the member that wants all of the application to end, "" if none does
	where  endpoints
	asking asking
	warming
}

// worker is a member of such a group.
type worker struct {
	id string
	streamer
	working
	member.Session

	revokeBy int64  // when it must have given up what it is to give up, 0 if nothing
	sent     digest // the last topology of the group that it sent, and who did: see sentBy
	states   []state
	tells    voice
}

// Config bounds streams groups, by Kafka's settings.
type Config struct {
	// SessionTimeoutMS returns a group's session timeout. It is for members that are not heard of
	// after a coordinator took over.
	SessionTimeoutMS func(group string) int64
	MaxSize          int
	// InitialDelay is how long a new group waits for more members.
	InitialDelay member.Interval
	// AssignmentInterval is as in consumer.Config.
	AssignmentInterval member.Interval
}

// Groups takes the requests of streams groups, of one partition.
type Groups struct {
	all    *offsets.Manager
	config Config
}

// New makes the streams kind of some groups.
func New(all *offsets.Manager, config Config) *Groups { return &Groups{all, config} }

// turn makes a group one of this kind, without members.
func (c *Groups) turn(in *offsets.Group) *group {
	g := &group{
		BaseGroup: member.BaseGroup{Group: in}, in: c, members: make(map[string]*worker), targets: make(map[string]work), static: make(map[string]string),
		does: make(map[task]string), holds: make(map[task][]string),
	}
	in.SetMembership(g)
	return g
}

// group returns a group if there is one of this id and the streams kind, or nil.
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
	case g.seen != 0 && !g.plan.Ready():
		return "NotReady"
	case g.epoch > g.targeted.Epoch, g.waits != 0:
		return member.AssigningState
	}
	for _, m := range g.members {
		if m.stage != member.Stable || m.epoch != g.targeted.Epoch {
			return member.ReconcilingState
		}
	}
	return member.StableState
}

// Type implements offsets.Kind.
func (g *group) Type() string { return offsets.Streams }

// Summary implements offsets.Kind.
func (g *group) Summary() offsets.Summary {
	return offsets.Summary{State: g.state(), ProtocolType: "streams", Members: len(g.members), Epoch: g.epoch, AssignmentTime: g.targeted.Timestamp}
}

// IsEmpty implements offsets.Kind.
func (g *group) IsEmpty() bool { return len(g.members) == 0 }

// ValidateOffsetCommit implements offsets.Kind, as for consumer groups.
func (g *group) ValidateOffsetCommit(_ int64, r *kmsg.OffsetCommitRequest) *kerr.Error {
	if r.Generation < 0 && len(g.members) == 0 {
		return nil
	}
	m := g.members[r.MemberID]
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case r.Generation == m.epoch, r.Generation < m.epoch && g.did(m, r):
		return nil
	case r.Version < 9:
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}

// did reports whether a member has had the tasks that read all partitions of a request since the
// epoch that it names.
func (g *group) did(m *worker, r *kmsg.OffsetCommitRequest) bool {
	for _, t := range r.Topics {
		of, known := g.reads[t.Topic]
		for _, p := range t.Partitions {
			at := task{of, p.Partition}
			has, ok := m.assigned[active].find(at)
			if !ok {
				has, ok = m.revoking[active].find(at)
			}
			if !known || !ok || has.since == 0 || has.since > r.Generation {
				return false
			}
		}
	}
	return true
}

// ValidateOffsetFetch implements offsets.Kind.
func (g *group) ValidateOffsetFetch(member string, epoch int32) *kerr.Error {
	switch m := g.members[member]; {
	case m == nil:
		return kerr.UnknownMemberID
	case m.epoch == epoch:
		return nil
	}
	return kerr.StaleMemberEpoch
}

// SubscriptionFilter implements offsets.Kind.
func (g *group) SubscriptionFilter() (func(topic string) bool, *kerr.Error) {
	return func(name string) bool {
		_, read := g.reads[name]
		return read && len(g.members) > 0
	}, nil
}

// OffsetRetentionStart implements offsets.Kind.
func (g *group) OffsetRetentionStart() (until func(topic string) int64, ok bool) {
	consumed, _ := g.SubscriptionFilter()
	return g.RetainWhileSubscribed(consumed), true
}

// Tombstones implements offsets.Kind. The group's epoch is the last to go.
func (g *group) Tombstones() (records []coordination.Record) {
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		records = append(records, g.without(id)...)
	}
	return append(records, g.TombstonesFor("", targetEpochType, topologyType, epochType)...)
}

// without are the records that say that somebody is no member any more.
func (g *group) without(member string) []coordination.Record {
	return g.TombstonesFor(member, currentType, targetType, memberType)
}
