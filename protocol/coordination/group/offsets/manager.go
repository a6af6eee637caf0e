package offsets

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// Config holds the limits common to all group types.
type Config struct {
	MaxMetadataBytes int // per committed offset
	// RetentionMS returns the current retention of committed offsets. Nil means 0.
	RetentionMS func() int64
	// MaxWriteBytes limits the total record size of one request. Zero selects
	// coordination.MaxWriteBytes.
	MaxWriteBytes int
	// InitialEpoch is the epoch of a new consumer, share or streams group before its first member
	// joins. Kafka uses 1. Logs written with any value are compatible.
	InitialEpoch int32
	// Budget limits the memory used by groups. Nil means unlimited.
	Budget coordination.Budget
}

// Manager holds the groups and committed offsets of one __consumer_offsets partition. It implements
// coordination.StateMachine, delegating membership records to GroupTypes.
type Manager struct {
	coordination.Uncommitted
	writer     coordination.Writer
	memory     coordination.Account // usage of all groups
	config     Config
	groupTypes GroupTypes
	groups     map[string]*Group
	active     map[string]*Group // groups that may have a deadline; excludes offset-only groups
	transactions
	loadTime        int64  // time of the OnLoaded call
	retentionCursor string // group ID at which ApplyRetention resumes

	events map[string]*Event // by group ID; see TakeEvents

	placeholders map[string]map[offsetKey]bool // by group ID; see deletePlaceholders
}

// New returns a Manager without groups.
func New(config Config, groupTypes GroupTypes) *Manager {
	if config.RetentionMS == nil {
		config.RetentionMS = func() int64 { return 0 }
	}

	mgr := &Manager{
		config:     config,
		memory:     coordination.NewAccount(config.Budget),
		groupTypes: groupTypes,
		groups:     make(map[string]*Group),
		active:     make(map[string]*Group),
		loadTime:   math.MinInt64 / 2,

		placeholders: make(map[string]map[offsetKey]bool),
	}
	mgr.writer = coordination.NewWriter(&mgr.Uncommitted, &mgr.memory, mgr.decode, config.MaxWriteBytes)
	return mgr
}

// RunAs calls f and attributes the memory that it allocates to caller.
func (mgr *Manager) RunAs(caller fairshare.Tenant, f func()) { mgr.memory.RunAs(caller, f) }

// LargestKey returns the group that uses the most memory.
func (mgr *Manager) LargestKey() (key string, bytes int64) { return mgr.memory.LargestKey() }

// Replay implements coordination.StateMachine. Like Kafka, it skips unknown record types. Malformed
// records are handled conservatively:
//   - A record with an unreadable key is skipped, because no request can address its group.
//   - An unreadable offset is marked corrupt instead of reverting to the previous offset (see
//     FetchedOffset.Corrupt).
//   - Unreadable group metadata empties the group, whose members rejoin. Its offsets are retained.
func (mgr *Manager) Replay(producer coordination.Producer, r coordination.Record) error {
	return mgr.writer.Replay(producer, r)
}

// OnLoaded implements coordination.StateMachine.
func (mgr *Manager) OnLoaded(now int64) {
	mgr.loadTime = now
	for _, g := range mgr.groups {
		g.InvalidateDeadline()
		g.membership.OnLoaded(now)
	}
}

// LoadedAt returns the time of the OnLoaded call, or a time in the distant past before that call.
func (mgr *Manager) LoadedAt() int64 { return mgr.loadTime }

// Abandon implements coordination.StateMachine.
func (mgr *Manager) Abandon(cause *kerr.Error) {
	mgr.Uncommitted.Abandon(cause)
	for _, id := range matchingGroupIDs(mgr.groups, anyGroup) {
		mgr.groups[id].membership.Abandon(cause)
	}
	mgr.memory.Close()
}

// Membership returns the membership of group id, or nil if the group does not exist.
func (mgr *Manager) Membership(id string) Membership {
	if g := mgr.groups[id]; g != nil {
		return g.membership
	}
	return nil
}

// HasOffsets reports whether group id has committed or pending transactional offsets.
func (mgr *Manager) HasOffsets(id string) bool {
	g := mgr.groups[id]
	return g != nil && len(g.offsets)+len(g.pendingOffsets) > 0
}

// BeginRequest starts a request for group id and returns a reply that waits for the group's pending
// writes. If they fail, it sends the result of errorResponse. Requests that may create or empty a
// group must end with FinishRequest.
func (mgr *Manager) BeginRequest(
	id string, reply coordination.Reply, errorResponse func(*kerr.Error) kmsg.Response,
) coordination.Reply {
	if g := mgr.groups[id]; g != nil {
		g.deadlineWasValid = !g.deadlineStale
		g.InvalidateDeadline()
	}
	return mgr.DeferReply(id, reply, errorResponse)
}

// HandleRequest runs the synchronous handler between BeginRequest and FinishRequest and replies
// with its result. reject converts errors to responses.
func (mgr *Manager) HandleRequest(
	id string, reply coordination.Reply, reject func(*protocol.Error) kmsg.Response,
	handle func() (kmsg.Response, *protocol.Error),
) {
	reply = mgr.BeginRequest(id, reply, func(err *kerr.Error) kmsg.Response {
		return reject(&protocol.Error{Kafka: err})
	})

	out, err := handle()
	mgr.FinishRequest(id)
	if err != nil {
		out = reject(err)
	}
	reply(out)
}

// CreateGroup creates an empty group. It returns nil if the memory budget is exhausted.
func (mgr *Manager) CreateGroup(now int64, id string) *Group {
	if !mgr.memory.AdmitWithReserve(id, groupOverhead, coordination.NewKey) {
		return nil
	}
	return mgr.addGroup(now, id)
}

// addGroup adds an empty group without checking the memory budget.
func (mgr *Manager) addGroup(now int64, id string) *Group {
	g := &Group{manager: mgr, ID: id, deadlineStale: true, offsets: make(offsetTable)}
	mgr.groupTypes.ResetMembership(g, now)
	mgr.groups[id] = g
	g.markActive()
	g.Charge(int64(2*len(id)) + groupOverhead)
	return g
}

// ResetOrCreateGroup returns an empty group that is ready to change type, creating it if necessary.
// Existing offsets are retained.
func (mgr *Manager) ResetOrCreateGroup(now int64, id string) (*Group, *protocol.Error) {
	unavailable := &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
	if !mgr.Writable() {
		return nil, unavailable
	}

	if mgr.groups[id] != nil {
		if err := mgr.DeleteMembership(id); err != nil {
			return nil, &protocol.Error{Kafka: err}
		}
		if g := mgr.groups[id]; g != nil {
			return g, nil
		}
		return mgr.addGroup(now, id), nil // the tombstones removed the previous group
	}

	if g := mgr.CreateGroup(now, id); g != nil {
		return g, nil
	}
	return nil, unavailable
}

// DeleteMembership writes tombstones for an empty group's metadata. The group is removed unless it
// has offsets.
func (mgr *Manager) DeleteMembership(id string) *kerr.Error {
	return mgr.writer.Write(id, mgr.groups[id].membership.Tombstones())
}

// removeGroup removes g and releases all of its memory.
func (mgr *Manager) removeGroup(g *Group) {
	g.Charge(-g.membership.MemoryBytes())
	for _, o := range g.offsets.all() {
		g.Charge(-offsetBytes(o))
	}
	for k := range g.pendingOffsets {
		g.clearPendingOffsets(k)
	}

	delete(mgr.groups, g.ID)
	delete(mgr.active, g.ID)
	delete(mgr.events, g.ID)
	g.Charge(-int64(2*len(g.ID)) - groupOverhead)
}

// FinishRequest cleans up a group left empty by a request. It removes a group that was never
// persisted. If the first member was rejected during a type change, it restores an offset-only
// classic group to match the log.
func (mgr *Manager) FinishRequest(id string) {
	g := mgr.groups[id]
	if g == nil {
		return
	}
	if !g.membership.IsEmpty() {
		return
	}

	if !g.persisted {
		mgr.removeGroup(g)
	} else if g.Tombstoned && g.membership.Type() != Classic {
		mgr.groupTypes.ResetMembership(g, 0)
	}
}

// matchingGroupIDs returns the IDs of the groups that satisfy ok. They are sorted so that
// simulations are deterministic.
func matchingGroupIDs(all map[string]*Group, ok func(*Group) bool) (ids []string) {
	for id, g := range all {
		if ok(g) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

func anyGroup(*Group) bool { return true }

// ShiftDeadlines implements coordination.StateMachine.
func (mgr *Manager) ShiftDeadlines(deltaMS int64) {
	mgr.loadTime += deltaMS
	for _, g := range mgr.groups {
		g.InvalidateDeadline()
		g.membership.ShiftDeadlines(deltaMS)
	}
}
