package classic

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

type state uint8

// The states of a group (Kafka's ClassicGroupState).
const (
	empty state = iota
	preparingRebalance
	completingRebalance
	stable
	dead
)

var stateNames = [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"}

func (s state) String() string { return stateNames[s] }

// Group is the membership of a classic group. It also represents offset-only groups. During a
// rebalance, the generation, protocol, leader and members change in memory first and are persisted
// together with the assignment.
//
// A rebalance has two phases. In the join phase (preparingRebalance), heartbeat responses tell the
// members to rejoin, and their JoinGroup requests wait for each other. The coordinator then starts
// the next generation and sends all subscriptions to the leader. In the sync phase
// (completingRebalance), SyncGroup requests wait until the leader supplies the assignment.
//
// Members thus learn a generation before it is in the log. After a failover in the sync phase, the
// new coordinator loads the last persisted generation and hears from members that are ahead of it;
// see isUnpersistedGeneration.
type Group struct {
	*offsets.Group
	service *Service

	state          state
	stateTime      int64 // time of the last state transition
	generation     int32
	protocolType   string
	protocol       string
	leader         string
	members        map[string]*groupMember
	static         map[string]string // member id by instance id
	protocolCounts map[string]int    // number of members that support each protocol
	nextJoinOrder  int               // sequence number of the next new member

	pending            map[string]int64 // expiration times of issued but unused member IDs (KIP-394)
	joinDeadline       int64            // end of the join phase, or 0
	inInitialDelay     bool             // the first rebalance is waiting for more members
	maxInitialDeadline int64            // limit for extending the initial delay
	newMemberAdded     bool             // a member joined during the initial delay
	syncDeadline       int64            // end of the sync phase, or 0
	// generationFromLog is true after replay. The previous coordinator may have started a later
	// generation.
	generationFromLog bool
}

// Config holds the Kafka settings for classic groups.
type Config struct {
	InitialRebalanceDelayMS int64
	MinSessionTimeoutMS     int32
	MaxSessionTimeoutMS     int32
	MaxSize                 int // maximum members per group
}

// Service handles classic protocol requests for one coordinator partition.
type Service struct {
	manager *offsets.Manager
	config  Config
	newID   func() string // generates the random part of member IDs
}

// New returns a Service for the classic groups in manager.
func New(manager *offsets.Manager, config Config, newID func() string) *Service {
	return &Service{manager: manager, config: config, newID: newID}
}

// ResetMembership makes g an empty classic group.
func (s *Service) ResetMembership(g *offsets.Group, now int64) {
	g.SetMembership(&Group{
		Group:          g,
		service:        s,
		stateTime:      now,
		members:        make(map[string]*groupMember),
		static:         make(map[string]string),
		protocolCounts: make(map[string]int),
		pending:        make(map[string]int64),
	})
}

// lookupGroup returns the classic group with this ID, or nil.
func (s *Service) lookupGroup(id string) *Group {
	g, _ := s.manager.Membership(id).(*Group)
	return g
}

func (g *Group) transitionTo(s state, now int64) { g.state, g.stateTime = s, now }

// isUnpersistedGeneration reports whether the previous coordinator may have started generation
// without persisting it. Members of such a generation must rejoin and must not be fenced.
//
// Heartbeat and SyncGroup return REBALANCE_IN_PROGRESS to them, because clients report
// ILLEGAL_GENERATION to the user.
func (g *Group) isUnpersistedGeneration(generation int32) bool {
	return g.generationFromLog && generation > g.generation
}

// Type implements offsets.Membership.
func (g *Group) Type() string { return offsets.Classic }

// Summary implements offsets.Membership.
func (g *Group) Summary() offsets.Summary {
	return offsets.Summary{
		State:        g.state.String(),
		ProtocolType: g.protocolType,
		Members:      len(g.members),
		Epoch:        g.generation,
	}
}

// IsEmpty implements offsets.Membership.
func (g *Group) IsEmpty() bool {
	return g.state == empty && len(g.members) == 0 && len(g.pending) == 0
}

// ValidateOffsetCommit implements offsets.Membership. An empty group accepts commits without a
// generation, regardless of member ID. Admin clients and consumers with manual assignment send
// these.
func (g *Group) ValidateOffsetCommit(now int64, r *kmsg.OffsetCommitRequest) *kerr.Error {
	switch {
	case r.Generation < 0 && g.state == empty:
		return nil
	case r.Generation < 0 && r.MemberID == "" && r.InstanceID == nil:
		return kerr.UnknownMemberID
	}

	m, memberErr := g.validateMember(r.MemberID, r.InstanceID, r.Generation)
	switch {
	case memberErr != nil:
		return memberErr
	case r.Generation != g.generation:
		return kerr.IllegalGeneration
	case g.state == completingRebalance:
		// The member has the new generation but no assignment for it yet. Commits are accepted in
		// the join phase, so that members can save their progress before they give up partitions.
		return kerr.RebalanceInProgress
	}

	m.renewSession(now)
	return nil
}

// ValidateOffsetFetch implements offsets.Membership.
func (g *Group) ValidateOffsetFetch(member string, epoch int32) *kerr.Error {
	switch {
	case member == "" || epoch < 0:
		return nil
	case g.members[member] == nil:
		return kerr.UnknownMemberID
	case g.generation != epoch:
		return kerr.IllegalGeneration
	}
	return nil
}

// SubscriptionFilter implements offsets.Membership.
func (g *Group) SubscriptionFilter() (func(topic string) bool, *kerr.Error) {
	if g.state != empty && g.protocolType != ConsumerType {
		return nil, kerr.NonEmptyGroup
	}
	topics, known := g.subscribedTopics()
	return func(topic string) bool { return topics[topic] || !known }, nil
}

// OffsetRetentionStart implements offsets.Membership.
func (g *Group) OffsetRetentionStart() (startTime func(topic string) int64, ok bool) {
	switch {
	case len(g.pending) > 0:
		return nil, false
	case g.state == empty && g.protocolType == "":
		return func(string) int64 { return g.EmptySince }, true // set by a previous group type
	case g.state == empty:
		return func(string) int64 { return g.stateTime }, true
	case g.state != stable || g.protocolType != ConsumerType:
		return nil, false
	}

	topics, known := g.subscribedTopics()
	return func(topic string) int64 {
		if topics[topic] {
			return offsets.RetainIndefinitely
		}
		return 0
	}, known
}

// Tombstones implements offsets.Membership.
func (g *Group) Tombstones() []coordination.Record {
	return []coordination.Record{{Key: groupRecordKey(g.ID)}}
}

// Deadline implements offsets.Membership.
func (g *Group) Deadline() int64 {
	next := coordination.EarlierDeadline(g.joinDeadline, g.syncDeadline)
	for _, until := range g.pending {
		next = coordination.EarlierDeadline(next, until)
	}
	for _, m := range g.members {
		if m.canSessionExpire() {
			next = coordination.EarlierDeadline(next, m.sessionDeadline)
		}
	}
	return next
}

// Expire implements offsets.Membership. It expires pending member IDs, sessions and rebalance
// phases.
func (g *Group) Expire(now int64) {
	if g.WriteDeferred && g.state == empty {
		g.writeEmpty()
	}

	for id, until := range g.pending {
		if until <= now {
			g.removePendingMember(id)
		}
	}
	g.maybeCompleteJoin(now)

	for _, m := range g.sortedMembers() {
		if m.canSessionExpire() && m.sessionDeadline <= now && g.members[m.ID] == m {
			g.recordMemberExpiry(now, m)
			g.removeMemberAndRebalance(now, m, kerr.UnknownMemberID)
		}
	}

	if g.state == preparingRebalance && g.joinDeadline != 0 && g.joinDeadline <= now {
		g.onJoinTimeout(now)
	}
	if g.state == completingRebalance && g.syncDeadline != 0 && g.syncDeadline <= now {
		g.onSyncTimeout(now)
	}
}

func (g *Group) recordMemberExpiry(now int64, m *groupMember) {
	g.RecordExpiry(offsets.ExpiredMember{
		ID: m.ID, ClientID: m.ClientID, ClientHost: m.ClientHost,
		SessionExpired: m.sessionDeadline <= now, SessionMS: int64(m.SessionMS),
	})
}

// ShiftDeadlines implements offsets.Membership.
func (g *Group) ShiftDeadlines(deltaMS int64) {
	for id := range g.pending {
		g.pending[id] += deltaMS
	}
	for _, m := range g.members {
		m.sessionDeadline += deltaMS
	}
	member.ShiftDeadlines(deltaMS, &g.joinDeadline, &g.maxInitialDeadline, &g.syncDeadline)
}

// OnLoaded implements offsets.Membership. It restarts all sessions and records that a later,
// unpersisted generation may exist.
func (g *Group) OnLoaded(now int64) {
	g.generationFromLog = true
	for _, m := range g.members {
		m.renewSession(now)
	}
	if g.state == stable && g.leader == "" { // see DowngradeRecord
		g.prepareRebalance(now)
	}
}

// Abandon implements offsets.Membership.
func (g *Group) Abandon(cause *kerr.Error) {
	for _, m := range g.sortedMembers() {
		m.rejectPendingRequests(cause)
	}
}

// MemoryBytes implements offsets.Membership.
func (g *Group) MemoryBytes() (n int64) {
	for _, m := range g.members {
		n += m.bytes
	}
	for id := range g.pending {
		n += pendingBytes(id)
	}
	return n
}
