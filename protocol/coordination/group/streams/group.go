package streams

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// group is the membership of a Kafka Streams application (KIP-1071). Members supply the topology.
// The coordinator derives tasks from it, requests the creation of internal topics, and assigns
// tasks using the same epochs as a consumer group.
type group struct {
	member.BaseGroup
	service *Service
	groupEpoch
	targetEpoch        member.TargetEpoch
	topology           *topology.Topology // nil before the first member
	topologyDigest     digest             // hash of topology
	subtopologyByTopic map[string]string  // consuming subtopology ID by source topic
	// description is the topology description, or nil until a member sends it.
	description *topology.Description
	members     map[string]*groupMember
	targets     map[string]tasksByRole // by member id
	static      map[string]string      // member id by instance id
	// activeOwners maps each active task to its member, including during revocation. taskHolders
	// lists the members that hold a task in any role.
	activeOwners map[task]string
	taskHolders  map[task][]string

	// The remaining fields are volatile. metadataVersion is the RequestContext.Version for which
	// plan is valid, or 0 to force a refresh.
	metadataVersion    uint64
	plan               topology.PlanResult
	initialDelayEnd    int64  // end of the initial rebalance delay, or 0
	shutdownRequester  string // ID of the member that requested application shutdown, or ""
	endpoints          endpointCache
	descriptionRequest descriptionRequest
	warmupState
}

// groupMember is a streams group member.
type groupMember struct {
	id string
	memberMetadata
	currentAssignment
	member.Session

	senderDigest digest // last group topology sent and its sender; see digestWithSender
	taskOffsets  []taskOffset
	reporting    offsetReporting
	progress     map[task]restoreProgress // migrating tasks whose lag is unknown
}

// Config holds the Kafka settings for streams groups.
type Config struct {
	// SessionTimeoutMS returns a group's session timeout. It applies after failover until a member
	// sends a heartbeat.
	SessionTimeoutMS func(group string) int64
	MaxSize          int
	// InitialDelay postpones a new group's first assignment so that more members can join.
	InitialDelay member.Interval
	// AssignmentInterval is the minimum time between assignments.
	AssignmentInterval member.Interval
}

// Service handles streams group requests for one coordinator partition.
type Service struct {
	manager *offsets.Manager
	config  Config
}

// New returns a Service for the streams groups in manager.
func New(manager *offsets.Manager, config Config) *Service {
	return &Service{manager: manager, config: config}
}

// convertGroup makes base an empty streams group.
func (svc *Service) convertGroup(base *offsets.Group) *group {
	g := &group{
		BaseGroup:    member.BaseGroup{Group: base},
		service:      svc,
		members:      make(map[string]*groupMember),
		targets:      make(map[string]tasksByRole),
		static:       make(map[string]string),
		activeOwners: make(map[task]string),
		taskHolders:  make(map[task][]string),
	}
	base.SetMembership(g)
	return g
}

// lookupGroup returns the streams group with this ID, or nil.
func (svc *Service) lookupGroup(id string) *group {
	g, _ := svc.manager.Membership(id).(*group)
	return g
}

// Decode decodes a streams group record. It returns nil for other record types.
func (svc *Service) Decode(r coordination.Record) (coordination.Change, error) {
	return member.Decode(svc.manager, recordTypes, svc.convertGroup, r)
}

func (g *group) state() string {
	switch {
	case len(g.members) == 0:
		return member.EmptyState
	case g.metadataVersion != 0 && !g.plan.Ready():
		return "NotReady"
	case g.epoch > g.targetEpoch.Epoch, g.initialDelayEnd != 0:
		return member.AssigningState
	}

	for _, m := range g.members {
		if m.memberState != member.Stable || m.epoch != g.targetEpoch.Epoch {
			return member.ReconcilingState
		}
	}
	return member.StableState
}

// Type implements offsets.Membership.
func (g *group) Type() string { return offsets.Streams }

// Summary implements offsets.Membership.
func (g *group) Summary() offsets.Summary {
	return offsets.Summary{
		State:          g.state(),
		ProtocolType:   "streams",
		Members:        len(g.members),
		Epoch:          g.epoch,
		AssignmentTime: g.targetEpoch.Timestamp,
	}
}

// IsEmpty implements offsets.Membership.
func (g *group) IsEmpty() bool { return len(g.members) == 0 }

// ValidateOffsetCommit implements offsets.Membership, as for consumer groups.
func (g *group) ValidateOffsetCommit(_ int64, r *kmsg.OffsetCommitRequest) *kerr.Error {
	if r.Generation < 0 && len(g.members) == 0 {
		return nil
	}

	m := g.members[r.MemberID]
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case r.Version < offsets.MemberEpochCommitVersion:
		return kerr.UnsupportedVersion
	case r.Generation == m.epoch, r.Generation < m.epoch && g.ownedSinceEpoch(m, r):
		return nil
	}
	return kerr.StaleMemberEpoch
}

// ownedSinceEpoch reports whether m has owned the active task of every partition in r since the
// request's epoch.
func (g *group) ownedSinceEpoch(m *groupMember, r *kmsg.OffsetCommitRequest) bool {
	for _, t := range r.Topics {
		subtopology, known := g.subtopologyByTopic[t.Topic]
		for _, p := range t.Partitions {
			id := task{subtopology: subtopology, index: p.Partition}
			owned, ok := m.assigned[active].find(id)
			if !ok {
				owned, ok = m.revoking[active].find(id)
			}

			if !known || !ok || owned.assignmentEpoch == 0 || owned.assignmentEpoch > r.Generation {
				return false
			}
		}
	}
	return true
}

// ValidateOffsetFetch implements offsets.Membership.
func (g *group) ValidateOffsetFetch(member string, epoch int32) *kerr.Error {
	switch m := g.members[member]; {
	case m == nil:
		return kerr.UnknownMemberID
	case m.epoch == epoch:
		return nil
	}
	return kerr.StaleMemberEpoch
}

// SubscriptionFilter implements offsets.Membership.
func (g *group) SubscriptionFilter() (func(topic string) bool, *kerr.Error) {
	return func(name string) bool {
		_, read := g.subtopologyByTopic[name]
		return read && len(g.members) > 0
	}, nil
}

// OffsetRetentionStart implements offsets.Membership.
func (g *group) OffsetRetentionStart() (startTime func(topic string) int64, ok bool) {
	consumed, _ := g.SubscriptionFilter()
	return g.RetainWhileSubscribed(consumed), true
}

// Tombstones implements offsets.Membership. The group epoch record is deleted last.
func (g *group) Tombstones() (records []coordination.Record) {
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		records = append(records, g.memberTombstones(id)...)
	}
	return append(records, g.TombstonesFor("", targetEpochType, topologyType, epochType)...)
}

// memberTombstones returns the records that delete a member.
func (g *group) memberTombstones(member string) []coordination.Record {
	return g.TombstonesFor(member, currentType, targetType, memberType)
}
