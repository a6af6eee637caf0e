// Package sharestate is the share coordinator state machine (KIP-932), backed by
// __share_group_state. A partition leader reads a group's state before delivering records and
// writes it as records are acknowledged.
//
// # Concepts
//
//   - A Key identifies a share partition in Kafka's format.
//   - A State is a sharedelivery.Snapshot with fencing epochs. The state epoch increases when the
//     group's offsets are reset, and the leader epoch identifies the permitted writer.
//
// # Invariants
//
//   - Only the most recent reader may write a state, and each write must be based on the previous
//     result.
//   - Each record contains the entire state, so only the latest record of a key is needed.
package sharestate

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// State is the persisted state of a share partition.
type State struct {
	sharedelivery.Snapshot       // Start is Unset until the first leader chooses a start offset
	StateEpoch             int32 `json:"StateEpoch"`
	LeaderEpoch            int32 `json:"LeaderEpoch"`
	SnapshotEpoch          int32 `json:"SnapshotEpoch"` // incremented by every write

	created, written int64 // Unix milliseconds
}

// Unset is the start offset of a group that has not begun consuming the partition.
const Unset = -1

// Untouched is the Done value of a state that was reset by Set and not written by a leader since.
// Its start offset may be beyond the end of the log.
const Untouched = -1

// Uninitialized reports whether the state was created by Read and neither a partition leader nor an
// administrator has set its start offset yet.
func (s *State) Uninitialized() bool { return s.Start == Unset && s.Done != Untouched }

// mirroredEpoch is the leader epoch of a state whose last change was a Mirror command.
const mirroredEpoch = -1

// Mirrored reports whether the start offset is a copy from another cluster that no local consumer
// has used and no administrator has reset.
func (s *State) Mirrored() bool { return s.LeaderEpoch == mirroredEpoch }

// Config holds a Coordinator's dependencies.
type Config struct {
	Budget coordination.Budget
	// IsTopicDeleted reports whether the topic ID is absent from the local metadata.
	IsTopicDeleted func(topic [16]byte) bool
	// CheckOrphan asynchronously checks whether the group has started consuming the partition, and
	// arranges a call to DeleteOrphan with the same arguments if not. It must not block.
	CheckOrphan func(k Key, snapshotEpoch int32)
}

// Coordinator is the state machine of one __share_group_state partition.
type Coordinator struct {
	coordination.Uncommitted
	writer coordination.Writer
	memory coordination.Account
	config Config
	states map[Key]*State
	// lastChecked is the last key passed to CheckOrphan.
	lastChecked Key
}

// New returns an empty Coordinator.
func New(c Config) *Coordinator {
	s := &Coordinator{config: c, memory: coordination.NewAccount(c.Budget), states: make(map[Key]*State)}
	s.writer = coordination.NewWriter(&s.Uncommitted, &s.memory, s.decode, 0)
	return s
}

// All returns the states in key order.
func (c *Coordinator) All() iter.Seq2[Key, State] {
	return func(yield func(Key, State) bool) {
		for _, k := range slices.SortedFunc(maps.Keys(c.states), Key.compare) {
			if !yield(k, *c.states[k]) {
				return
			}
		}
	}
}

// PendingDeadLetters returns, in order, the keys whose states have records that await a dead-letter
// write.
func (c *Coordinator) PendingDeadLetters() []Key {
	isArchiving := func(b sharedelivery.Batch) bool { return b.State == sharedelivery.Archiving }

	var keys []Key
	for k, state := range c.states {
		if slices.ContainsFunc(state.Batches, isArchiving) {
			keys = append(keys, k)
		}
	}
	slices.SortFunc(keys, Key.compare)
	return keys
}

// Callback receives a command's result after the writes that it depends on are committed. The state
// is valid if the error is nil.
type Callback func(State, *kerr.Error)

// Op is an operation on a share partition's state.
type Op int8

// Operations. The values are part of the RPC format.
const (
	// Describe returns the state unchanged, or GROUP_ID_NOT_FOUND.
	Describe Op = iota
	// Read returns the state to a partition leader and fences all earlier readers. It creates a
	// missing state, or returns GROUP_ID_NOT_FOUND if MustExist is set.
	Read
	// Write stores a new snapshot from the most recent reader.
	Write
	// Set resets the start offset. Unset selects the group's configured reset policy. The partition
	// leader is fenced at its next write.
	Set
	// Delete removes the state if it exists.
	Delete
	// Restore creates a state with a snapshot from a backup. It does not change an existing state.
	Restore
	// Mirror stores a start offset from another cluster. It changes an existing state only if that
	// state is Mirrored.
	Mirror
)

// Command is a request to the Coordinator.
type Command struct {
	Op  Op  `json:"Op"`
	Key Key `json:"Key"`
	// State is, for Write, the last returned state with an updated snapshot. Read uses only
	// LeaderEpoch, and Set and Mirror use only Start.
	State State `json:"State"`
	// MustExist prevents Read from creating a state.
	MustExist bool `json:"MustExist,omitempty"`
	// Caller is the tenant to which new state is charged.
	Caller fairshare.Tenant `json:"Caller"`
}

// Execute runs command and calls done after commit.
func (c *Coordinator) Execute(now int64, command Command, done Callback) {
	if command.Caller == (fairshare.Tenant{}) { // an internal command retains the owner
		c.execute(now, command, done)
		return
	}
	c.memory.RunAs(command.Caller, func() { c.execute(now, command, done) })
}

func (c *Coordinator) execute(now int64, command Command, done Callback) {
	k := command.Key
	state := c.states[command.Key]
	var err *kerr.Error

	switch command.Op {
	case Describe:
		if state == nil {
			err = kerr.GroupIDNotFound
		}
	case Read:
		err = kerr.GroupIDNotFound
		if state != nil || !command.MustExist {
			err = c.readAndFence(now, k, state, command.State.LeaderEpoch)
		}
	case Write:
		err = c.compareAndWrite(now, k, state, command.State)
	case Set:
		next := State{created: now}
		if state != nil {
			next = *state
			next.StateEpoch++
			next.LeaderEpoch = max(next.LeaderEpoch, 0) // no longer Mirrored
		}
		next.Snapshot = sharedelivery.Snapshot{Start: command.State.Start, Done: Untouched}
		err = c.write(now, k, next)
	case Delete:
		if state != nil {
			err = c.deleteState(k)
		}
	case Restore:
		if state == nil {
			err = c.write(now, k, State{Snapshot: command.State.Snapshot, created: now})
		}
	case Mirror:
		err = c.mirrorStart(now, k, state, command.State.Start)
	default:
		err = kerr.InvalidRequest
	}

	c.respondAfterCommit(k, err, done)
}

func (c *Coordinator) mirrorStart(now int64, k Key, state *State, start int64) *kerr.Error {
	next := State{LeaderEpoch: mirroredEpoch, created: now}
	if state != nil {
		next = *state
	}
	if !next.Mirrored() {
		return nil
	}

	next.Start = start
	return c.write(now, k, next)
}

func (c *Coordinator) readAndFence(now int64, k Key, state *State, leader int32) *kerr.Error {
	next := State{Snapshot: sharedelivery.Snapshot{Start: Unset}, created: now}
	if state != nil {
		next = *state
	}
	if next.LeaderEpoch > leader {
		return kerr.FencedLeaderEpoch
	}

	// Write even if the leader epoch is unchanged. A leader reads again when the outcome of its
	// write is unknown, and the new snapshot epoch fences that write in case it is still in flight
	// (ADR 20).
	next.LeaderEpoch = leader
	if err := c.write(now, k, next); err != ErrMemoryLimit {
		return err
	}
	return kerr.CoordinatorNotAvailable // the reader has no state yet and retries
}

// compareAndWrite implements Write. The epoch checks reject a delayed write that arrives after
// another read or write.
func (c *Coordinator) compareAndWrite(now int64, k Key, state *State, update State) *kerr.Error {
	switch {
	case state == nil || state.StateEpoch != update.StateEpoch:
		return kerr.FencedStateEpoch
	case state.LeaderEpoch != update.LeaderEpoch || state.SnapshotEpoch != update.SnapshotEpoch:
		return kerr.FencedLeaderEpoch
	}

	next := *state
	next.Snapshot = update.Snapshot
	return c.write(now, k, next)
}

// respondAfterCommit calls done once all pending writes for k are committed.
func (c *Coordinator) respondAfterCommit(k Key, err *kerr.Error, done Callback) {
	// Copy the state now. When the callback runs, later commands may have replaced it with
	// uncommitted state.
	var state State
	if s := c.states[k]; s != nil {
		state = *s
	}

	c.AfterCommit(k.String(), func(failed *kerr.Error) {
		if err == nil {
			err = failed
		}
		done(state, err)
	})
}

// ErrMemoryLimit rejects a write whose growth exceeds the memory budget. The previous state is
// retained.
var ErrMemoryLimit = kerr.ThrottlingQuotaExceeded

// guaranteedStateBytes is the size to which an existing state can grow when the budget is
// exhausted. Groups with few out-of-order acknowledgements can thus continue.
const guaranteedStateBytes = 4 << 10

func (c *Coordinator) write(now int64, k Key, next State) *kerr.Error {
	growth := next.size(k)
	priority := coordination.NewKey
	if state := c.states[k]; state != nil {
		growth -= max(state.size(k), guaranteedStateBytes)
		priority = coordination.Unreserved // the large states of one group must not consume the reserve
	}
	if !c.memory.AdmitWithReserve(k.String(), growth, priority) {
		return ErrMemoryLimit
	}

	next.SnapshotEpoch++
	next.written = now
	return c.writer.Write(k.String(), []coordination.Record{k.encodeRecord(&next)})
}

// size estimates the state's memory in bytes.
func (s *State) size(k Key) int64 {
	n := 2*len(k.Group) + 32*len(s.Batches) + 256
	if s.Delay != nil {
		n += 32 * len(s.Delay.Deferred)
	}
	return int64(n)
}

// change is a decoded record.
type change struct {
	coordinator *Coordinator
	key         Key
	state       *State // nil for a tombstone
}

// Key implements coordination.Change.
func (c *change) Key() string { return c.key.String() }

// Record implements coordination.Change.
func (c *change) Record() coordination.Record { return c.key.encodeRecord(c.state) }

// Apply implements coordination.Change.
func (c *change) Apply() {
	var growth int64
	if before := c.coordinator.states[c.key]; before != nil {
		growth -= before.size(c.key)
		delete(c.coordinator.states, c.key)
	}
	if c.state != nil {
		growth += c.state.size(c.key)
		c.coordinator.states[c.key] = c.state
	}

	c.coordinator.memory.Charge(c.Key(), growth)
}

// LargestKey returns the share partition that uses the most memory.
func (c *Coordinator) LargestKey() (key string, bytes int64) { return c.memory.LargestKey() }

// Replay implements coordination.StateMachine.
func (c *Coordinator) Replay(by coordination.Producer, r coordination.Record) error {
	return c.writer.Replay(by, r)
}

// minIdleBeforeDeleteMS is the time without writes before retention may delete a state. It allows
// for stale local metadata.
const minIdleBeforeDeleteMS = 60 * 60 * 1000

// ApplyRetention deletes the idle states of deleted topics and checks other idle states for deleted
// groups.
func (c *Coordinator) ApplyRetention(now int64) (more bool) {
	var idle []Key
	for _, k := range slices.SortedFunc(maps.Keys(c.states), Key.compare) {
		switch {
		case now-c.states[k].written <= minIdleBeforeDeleteMS:
			// The state was written too recently to be deleted.
		case !c.config.IsTopicDeleted(k.Topic):
			idle = append(idle, k)
		default:
			if err := c.deleteState(k); err != nil {
				return false // retry in the next pass
			}
		}
	}

	c.checkOrphans(idle)
	return false
}

// maxOrphanChecks limits the checks per retention pass. Each requires an RPC to a group
// coordinator.
const maxOrphanChecks = 100

// checkOrphans checks the next batch of idle states, round-robin. Orphans result from a crash
// during group deletion.
func (c *Coordinator) checkOrphans(idle []Key) {
	next, _ := slices.BinarySearchFunc(idle, c.lastChecked, func(k, last Key) int {
		return cmp.Or(k.compare(last), -1) // resume after lastChecked
	})
	idle = append(idle[next:], idle[:next]...)

	for _, k := range idle[:min(len(idle), maxOrphanChecks)] {
		c.lastChecked = k
		c.config.CheckOrphan(k, c.states[k].SnapshotEpoch)
	}
}

// DeleteOrphan deletes a state that its group does not use, unless it was written after the check
// began.
func (c *Coordinator) DeleteOrphan(k Key, snapshotEpoch int32) {
	if state := c.states[k]; state != nil && state.SnapshotEpoch == snapshotEpoch {
		_ = c.deleteState(k) // on failure, the next check finds it again
	}
}

func (c *Coordinator) deleteState(k Key) *kerr.Error {
	return c.writer.Write(k.String(), []coordination.Record{k.encodeRecord(nil)})
}

// Abandon implements coordination.StateMachine.
func (c *Coordinator) Abandon(cause *kerr.Error) {
	c.Uncommitted.Abandon(cause)
	c.memory.Close()
}

// OnLoaded is a no-op, like the next three methods, because the share coordinator has no deadlines.
func (c *Coordinator) OnLoaded(int64) {}

// Expire implements coordination.StateMachine.
func (c *Coordinator) Expire(int64) {}

// NextDeadline implements coordination.StateMachine.
func (c *Coordinator) NextDeadline() int64 { return 0 }

// ShiftDeadlines implements coordination.StateMachine.
func (c *Coordinator) ShiftDeadlines(int64) {}
