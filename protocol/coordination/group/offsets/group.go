package offsets

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Group holds the state common to all group types: the ID and committed offsets. Persisted fields
// change only through coordination.Change.Apply.
type Group struct {
	ID string
	// Tombstoned reports that the group's metadata was deleted but its offsets remain.
	Tombstoned bool
	// WriteDeferred reports that a membership write failed and must be retried when the log is
	// writable.
	WriteDeferred bool
	// EmptySince is the time at which the last member left, for group types that do not persist it.
	// Replay derives it from the latest membership record, because leaving always writes records.
	EmptySince int64

	manager          *Manager
	membership       Membership // protocol-specific member state
	offsets          offsetTable
	persisted        bool  // a record has been written for the group
	deadline         int64 // lower bound on the next deadline, unless deadlineStale
	deadlineStale    bool  // deadline must be recomputed
	deadlineWasValid bool  // deadline was valid at the start of the current request

	pendingOffsets map[offsetKey]offsetsByProducer // offsets of open transactions
}

// SetMembership replaces the group's membership, which may change its type. Offsets are retained.
func (g *Group) SetMembership(k Membership) {
	if g.membership != nil {
		g.Charge(-g.membership.MemoryBytes())
	}
	g.membership = k
	g.deadlineWasValid = false
	g.WriteDeferred = false
	g.InvalidateDeadline()
}

// MarkTombstoned marks the group's metadata as deleted and removes its members. Offsets are
// retained.
func (g *Group) MarkTombstoned() {
	g.Tombstoned = true
	g.manager.groupTypes.ResetMembership(g, 0)
}

// NextEpoch returns the group epoch that follows current, which is 0 if no epoch has been persisted.
func (g *Group) NextEpoch(current int32) int32 {
	return max(current, g.manager.config.InitialEpoch) + 1
}

// Writable reports whether the log accepts writes.
func (g *Group) Writable() bool { return g.manager.Writable() }

// Write applies records and queues them for appending. On error, the state is unchanged.
func (g *Group) Write(records []coordination.Record) *kerr.Error {
	return g.manager.writer.Write(g.ID, records)
}

// WriteTargetAssignments writes the target assignments, splitting the write if necessary. The
// assignment epoch is written last, so a new coordinator recomputes a partially written assignment.
func (g *Group) WriteTargetAssignments(targets []coordination.Record, epoch coordination.Record) *kerr.Error {
	err := g.manager.writer.WriteAll(g.ID, append(targets, epoch))
	if err == nil {
		g.RecordRebalance()
	}
	return err
}

// WriteMemberRemovals writes member tombstones, splitting the write if necessary. Each write
// includes the new group epoch, so a new coordinator rebalances even after a partial removal.
func (g *Group) WriteMemberRemovals(members []coordination.Record, epoch coordination.Record) *kerr.Error {
	err := g.manager.writer.WriteAll(g.ID, members, epoch)
	if err == nil && g.membership.IsEmpty() { // no assignment follows
		g.RecordRebalance()
	}
	return err
}

// OnCommit schedules callback for when the group's pending writes commit, and returns false if no
// write is pending. callback returns any new deadline, or 0.
func (g *Group) OnCommit(callback func(now int64) int64) bool {
	return g.manager.OnCommit(g.ID, func(now int64) {
		g.deadline = coordination.EarlierDeadline(g.deadline, callback(now))
		g.markActive()
	})
}

// OnSessionRenewed avoids a full deadline scan after a request that only postponed one member's
// deadline. The cached deadline may then be early, causing a harmless Expire call.
func (g *Group) OnSessionRenewed(deadline int64) {
	if g.deadlineWasValid {
		g.deadline = coordination.EarlierDeadline(g.deadline, deadline)
		g.deadlineStale = false
		g.deadlineWasValid = false
	}
}

// Charge adds bytes to the memory usage. A negative value releases memory.
func (g *Group) Charge(bytes int64) { g.manager.memory.Charge(g.ID, bytes) }

// HasCapacity reports whether the group's membership may grow by bytes.
func (g *Group) HasCapacity(bytes int64) bool {
	return g.manager.memory.AdmitWithReserve(g.ID, bytes, coordination.Transient)
}
