package classic

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

type state uint8

// The states of a group (Kafka's ClassicGroupState).
const (
	empty state = iota
	preparing
	completing
	stable
	dead
)

var stateNames = [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"}

func (s state) String() string { return stateNames[s] }

// Group is the kind of group whose members rebalance together, and of whom one assigns the work
// (JoinGroup, SyncGroup). Who commits offsets without being a member does it in such a group too. A
// rebalance runs ahead of the log in generation, protocol, leader and members, until the record
// with its assignment brings the log after it.
type Group struct {
	*offsets.Group
	in *Groups

	state        state
	since        int64 // when it came into its state
	generation   int32
	protocolType string
	protocol     string
	leader       string
	members      map[string]*participant
	static       map[string]string // member id by instance id
	supported    map[string]int    // how many members have a protocol
	orders       int               // the next member's place in the order of joining

	pending   map[string]int64 // ids handed out and not joined with (KIP-394), and until when
	joinBy    int64            // end of the rebalance, 0 if none
	initial   bool             // the rebalance is a new group's first, which waits for more members
	extendTo  int64            // the latest end of the initial delay
	newcomers bool             // somebody came during the initial delay
	syncBy    int64            // by when all members must have synced, 0 if none
	// the generation is the log's: the coordinator before may have begun a later one
	inherited bool
}

// Config bounds classic groups, by Kafka's settings.
type Config struct {
	InitialRebalanceDelayMS int64
	MinSessionTimeoutMS     int32
	MaxSessionTimeoutMS     int32
	MaxSize                 int // members of a group
}

// Groups takes the requests of the classic protocol, for the groups of one partition.
type Groups struct {
	all    *offsets.Manager
	config Config
	newID  func() string // the random part of a member's id
}

// New makes the classic kind of some groups.
func New(all *offsets.Manager, config Config, newID func() string) *Groups {
	return &Groups{all, config, newID}
}

// ResetMembership makes a group one of the classic kind, without members.
func (c *Groups) ResetMembership(g *offsets.Group, now int64) {
	g.SetMembership(&Group{
		Group: g, in: c, since: now,
		members: make(map[string]*participant), static: make(map[string]string), supported: make(map[string]int), pending: make(map[string]int64),
	})
}

// group returns a group if there is one of this id and the classic kind, or nil.
func (c *Groups) group(id string) *Group {
	g, _ := c.all.Membership(id).(*Group)
	return g
}

func (g *Group) become(s state, now int64) { g.state, g.since = s, now }

// begunBefore reports whether a generation that a member names can be one that the coordinator
// before began, and whose assignment it never wrote. The member is no impostor: it need only join
// again.
func (g *Group) begunBefore(generation int32) bool { return g.inherited && generation > g.generation }

// Type implements offsets.Kind.
func (g *Group) Type() string { return offsets.Classic }

// Summary implements offsets.Kind.
func (g *Group) Summary() offsets.Summary {
	return offsets.Summary{State: g.state.String(), ProtocolType: g.protocolType, Members: len(g.members), Epoch: g.generation}
}

// IsEmpty implements offsets.Kind.
func (g *Group) IsEmpty() bool {
	return g.state == empty && len(g.members) == 0 && len(g.pending) == 0
}

// ValidateOffsetCommit implements offsets.Kind. Who names no generation may commit while nobody is a member,
// whatever it calls itself: an admin client, or a consumer that assigns partitions itself.
func (g *Group) ValidateOffsetCommit(now int64, r *kmsg.OffsetCommitRequest) *kerr.Error {
	switch {
	case r.Generation < 0 && g.state == empty:
		return nil
	case r.Generation < 0 && r.MemberID == "" && r.InstanceID == nil:
		return kerr.UnknownMemberID
	}
	m, refused := g.known(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case refused != nil:
		return refused
	case r.Generation != g.generation:
		return kerr.IllegalGeneration
	case g.state == completing:
		return kerr.RebalanceInProgress
	}
	m.heard(now)
	return nil
}

// ValidateOffsetFetch implements offsets.Kind.
func (g *Group) ValidateOffsetFetch(member string, epoch int32) *kerr.Error {
	switch {
	case g.members[member] == nil:
		return kerr.UnknownMemberID
	case g.generation != epoch:
		return kerr.IllegalGeneration
	}
	return nil
}

// SubscriptionFilter implements offsets.Kind.
func (g *Group) SubscriptionFilter() (func(topic string) bool, *kerr.Error) {
	if g.state != empty && g.protocolType != ConsumerType {
		return nil, kerr.NonEmptyGroup
	}
	topics, known := g.subscription()
	return func(topic string) bool { return topics[topic] || !known }, nil
}

// OffsetRetentionStart implements offsets.Kind.
func (g *Group) OffsetRetentionStart() (until func(topic string) int64, ok bool) {
	switch {
	case len(g.pending) > 0:
		return nil, false
	case g.state == empty && g.protocolType == "":
		return func(string) int64 { return g.EmptySince }, true // by members of another kind
	case g.state == empty:
		return func(string) int64 { return g.since }, true
	case g.state != stable || g.protocolType != ConsumerType:
		return nil, false
	}
	topics, known := g.subscription()
	return func(topic string) int64 {
		if topics[topic] {
			return offsets.RetainIndefinitely
		}
		return 0
	}, known
}

// Tombstones implements offsets.Kind.
func (g *Group) Tombstones() []coordination.Record {
	return []coordination.Record{{Key: groupRecordKey(g.ID)}}
}

// Deadline implements offsets.Kind.
func (g *Group) Deadline() int64 {
	next := coordination.EarlierDeadline(g.joinBy, g.syncBy)
	for _, until := range g.pending {
		next = coordination.EarlierDeadline(next, until)
	}
	for _, m := range g.members {
		if m.silent() {
			next = coordination.EarlierDeadline(next, m.heardBy)
		}
	}
	return next
}

// Expire implements offsets.Kind: sessions, rebalances, ids that were not joined with.
func (g *Group) Expire(now int64) {
	if g.WriteDeferred && g.state == empty {
		g.writeEmpty()
	}
	for id, until := range g.pending {
		if until <= now {
			g.expected(id)
		}
	}
	g.tryComplete(now)
	for _, m := range g.inOrder() {
		if m.silent() && m.heardBy <= now && g.members[m.ID] == m {
			g.leave(now, m, kerr.UnknownMemberID)
		}
	}
	if g.state == preparing && g.joinBy != 0 && g.joinBy <= now {
		g.joinExpired(now)
	}
	if g.state == completing && g.syncBy != 0 && g.syncBy <= now {
		g.syncExpired(now)
	}
}

// ShiftDeadlines implements offsets.Kind.
func (g *Group) ShiftDeadlines(by int64) {
	for id := range g.pending {
		g.pending[id] += by
	}
	for _, m := range g.members {
		m.heardBy += by
	}
	for _, due := range []*int64{&g.joinBy, &g.extendTo, &g.syncBy} {
		if *due != 0 {
			*due += by
		}
	}
}

// OnLoaded implements offsets.Kind: sessions begin anew, and a generation may have been begun that
// was not written.
func (g *Group) OnLoaded(now int64) {
	g.inherited = true
	for _, m := range g.members {
		m.heard(now)
	}
	if g.state == stable && g.leader == "" { // see Handed
		g.prepare(now)
	}
}

// Abandon implements offsets.Kind.
func (g *Group) Abandon(cause *kerr.Error) {
	for _, m := range g.inOrder() {
		m.refuse(cause)
	}
}

// MemoryBytes implements offsets.Kind.
func (g *Group) MemoryBytes() (n int64) {
	for _, m := range g.members {
		n += m.bytes
	}
	for id := range g.pending {
		n += pendingBytes(id)
	}
	return n
}
