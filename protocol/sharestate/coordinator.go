// Package sharestate keeps what share groups have done with partitions (KIP-932): the core over
// __share_group_state. The leader of a partition reads it when it begins to deliver, and writes it
// as records are acknowledged.
//
// # Nouns
//
//   - A Key names a partition as one group has it, in Kafka's form.
//   - A State is what is durable of it: sharedelivery.Saved, with two epochs. That of the state grows
//     when somebody sets the group's offsets; that of the leader is of who may write.
//
// # Invariants
//
//   - Who has read a state last is the only one who writes it, each time over what it wrote before.
//   - A record of the topic is the whole state, so that of each key the newest is enough.
//
// Coordinator is a coordination.Core.
package sharestate

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// State is what is durable of a partition as a group has it.
type State struct {
	sharedelivery.Saved       // Start is Unset before the first leader has decided where the group begins
	StateEpoch          int32 `json:"StateEpoch"`
	LeaderEpoch         int32 `json:"LeaderEpoch"`
	Snapshot            int32 `json:"Snapshot"` // grows with every write

	created, written int64 // in ms
}

// Unset is the start of a state in which the group has not begun.
const Unset = -1

// Untouched is how many records are done with, behind the start, of a state that somebody has set
// and no leader has written since. Its start may lie ahead of the log.
const Untouched = -1

// Uninitialized reports whether the state was created by Read and neither a partition leader nor an
// administrator has set its start offset yet.
func (s *State) Uninitialized() bool { return s.Start == Unset && s.Done != Untouched }

// Config is what a coordinator needs to know.
type Config struct {
	Budget coordination.Budget
	// Gone reports whether there is no topic with an id, as far as is known here.
	Gone func(topic [16]byte) bool
	// Check looks whether a state's group has begun to read the partition, and has Forsake called with
	// the same if not. It must not block.
	Check func(k Key, snapshot int32)
}

// Coordinator keeps the states of one partition of the topic; it is a coordination.Core.
type Coordinator struct {
	coordination.Uncommitted
	writer coordination.Writer
	memory coordination.Account
	config Config
	states map[Key]*State
	// checked is the last key whose group was looked for
	checked Key
}

// New makes a coordinator that knows nothing.
func New(c Config) *Coordinator {
	s := &Coordinator{config: c, memory: coordination.NewAccount(c.Budget), states: make(map[Key]*State)}
	s.writer = coordination.NewWriter(&s.Uncommitted, s.decode, 0)
	return s
}

// Outcome is told once what it rests on is committed. Without an error it has the state.
type Outcome func(State, *kerr.Error)

// Act is what is to be done with a state.
type Act int8

// The acts.
const (
	// Look tells how a state is, and changes nothing: GROUP_ID_NOT_FOUND if there is none.
	Look Act = iota
	// Read tells the leader of a partition where its group is, and has nobody write from then on who
	// read it before. Of a group that has not been there the state begins with it, unless the command
	// is for one that is there: then it is GROUP_ID_NOT_FOUND.
	Read
	// Write takes what the leader who read last has of it now.
	Write
	// Set has a group begin anew at an offset, or, Unset, where its settings say. Who leads the
	// partition learns of it with its next write.
	Set
	// Delete forgets a state, if there is one.
	Delete
)

// Command has something done with a state.
type Command struct {
	Act Act `json:"Act"`
	Key Key `json:"Key"`
	// Is is, to Write, the state as it was told last with what has changed since. Read has of it the
	// leader's epoch alone, and Set the start.
	Is State `json:"Is"`
	// There says that a state is read only if there is one. Builds that do not know it make one.
	There bool `json:"There,omitempty"`
}

// Do carries out a command.
func (c *Coordinator) Do(now int64, command Command, done Outcome) {
	k, is := command.Key, c.states[command.Key]
	var err *kerr.Error
	switch command.Act {
	case Look:
		if is == nil {
			err = kerr.GroupIDNotFound
		}
	case Read:
		if err = kerr.GroupIDNotFound; is != nil || !command.There {
			err = c.read(now, k, is, command.Is.LeaderEpoch)
		}
	case Write:
		err = c.replace(now, k, is, command.Is)
	case Set:
		next := State{created: now}
		if is != nil {
			next = *is
			next.StateEpoch++
		}
		next.Saved = sharedelivery.Saved{Start: command.Is.Start, Done: Untouched}
		err = c.write(now, k, next)
	case Delete:
		if is != nil {
			err = c.forget(k)
		}
	default:
		err = kerr.InvalidRequest
	}
	c.answer(k, err, done)
}

func (c *Coordinator) read(now int64, k Key, is *State, leader int32) *kerr.Error {
	next := State{Saved: sharedelivery.Saved{Start: Unset}, created: now}
	if is != nil {
		next = *is
	}
	if next.LeaderEpoch > leader {
		return kerr.FencedLeaderEpoch
	}
	next.LeaderEpoch = leader
	if err := c.write(now, k, next); err != NoRoom {
		return err
	}
	return kerr.CoordinatorNotAvailable // whoever reads knows nothing, and asks again
}

// replace is Write. A write that was under way for long, and after which the state was read again,
// does not count any more.
func (c *Coordinator) replace(now int64, k Key, is *State, by State) *kerr.Error {
	switch {
	case is == nil || is.StateEpoch != by.StateEpoch:
		return kerr.FencedStateEpoch
	case is.LeaderEpoch != by.LeaderEpoch || is.Snapshot != by.Snapshot:
		return kerr.FencedLeaderEpoch
	}
	next := *is
	next.Saved = by.Saved
	return c.write(now, k, next)
}

// answer tells an outcome once all is committed that was decided about a key.
func (c *Coordinator) answer(k Key, err *kerr.Error, done Outcome) {
	var is State
	if s := c.states[k]; s != nil {
		is = *s
	}
	c.AfterCommit(k.String(), func(failed *kerr.Error) {
		if err == nil {
			err = failed
		}
		done(is, err)
	})
}

// NoRoom refuses to write a state, as there is no memory for what it would grow by. What was
// written before is kept.
var NoRoom = kerr.ThrottlingQuotaExceeded

// small is how much a state may take when nothing is left: groups that are there go on as long as
// few records are done with out of order.
const small = 4 << 10

func (c *Coordinator) write(now int64, k Key, next State) *kerr.Error {
	grows := next.size(k)
	if is := c.states[k]; is != nil {
		grows -= max(is.size(k), small)
	}
	if !c.memory.HasCapacity(grows) {
		return NoRoom
	}
	next.Snapshot++
	next.written = now
	return c.writer.Write(k.String(), []coordination.Record{k.is(&next)})
}

// size is about what a state takes in memory.
func (s *State) size(k Key) int64 {
	n := 2*len(k.Group) + 32*len(s.Batches) + 256
	if s.Delay != nil {
		n += 32 * len(s.Delay.Deferred)
	}
	return int64(n)
}

// change is what a record says.
type change struct {
	in  *Coordinator
	key Key
	is  *State // nil if it is no more
}

// Key implements coordination.Change.
func (c *change) Key() string { return c.key.String() }

// Record implements coordination.Change.
func (c *change) Record() coordination.Record { return c.key.is(c.is) }

// Apply implements coordination.Change.
func (c *change) Apply() {
	if before := c.in.states[c.key]; before != nil {
		c.in.memory.Charge(-before.size(c.key))
		delete(c.in.states, c.key)
	}
	if c.is != nil {
		c.in.memory.Charge(c.is.size(c.key))
		c.in.states[c.key] = c.is
	}
}

// Replay implements coordination.Core.
func (c *Coordinator) Replay(by coordination.Producer, r coordination.Record) error {
	return c.writer.Replay(by, r)
}

// goneMS is for how long nobody has written a state before its topic is taken for deleted: what is
// known here may be late.
const goneMS = 60 * 60 * 1000

// ApplyRetention implements coordination.Core: states go after their topics, and after their
// groups.
func (c *Coordinator) ApplyRetention(now int64) {
	var left []Key
	for _, k := range slices.SortedFunc(maps.Keys(c.states), Key.compare) {
		switch {
		case now-c.states[k].written <= goneMS:
		case !c.config.Gone(k.Topic):
			left = append(left, k)
		case c.forget(k) != nil:
			return // not now
		}
	}
	c.check(left)
}

// mostChecked is how many groups are looked for at a time: each takes a question to a coordinator.
const mostChecked = 100

// check has some groups looked for of whose states nobody has written lately, and the next time
// those behind them. States are deleted with their groups, unless somebody died over it, or their
// groups never were: older builds made states for any name.
func (c *Coordinator) check(idle []Key) {
	next, _ := slices.BinarySearchFunc(idle, c.checked, func(k, last Key) int {
		return cmp.Or(k.compare(last), -1) // behind the last one
	})
	idle = append(idle[next:], idle[:next]...)
	for _, k := range idle[:min(len(idle), mostChecked)] {
		c.checked = k
		c.config.Check(k, c.states[k].Snapshot)
	}
}

// Forsake forgets a state whose group has not begun to read the partition, unless somebody wrote it
// since that was looked for.
func (c *Coordinator) Forsake(k Key, snapshot int32) {
	if is := c.states[k]; is != nil && is.Snapshot == snapshot {
		_ = c.forget(k) // if not now, the next check finds it again
	}
}

func (c *Coordinator) forget(k Key) *kerr.Error {
	return c.writer.Write(k.String(), []coordination.Record{k.is(nil)})
}

// Abandon implements coordination.Core.
func (c *Coordinator) Abandon(cause *kerr.Error) {
	c.Uncommitted.Abandon(cause)
	c.memory.Close()
}

// OnLoaded implements coordination.Core, as do the next three: nothing here is ever due.
func (c *Coordinator) OnLoaded(int64) {}

// Expire implements coordination.Core.
func (c *Coordinator) Expire(int64) {}

// NextDeadline implements coordination.Core.
func (c *Coordinator) NextDeadline() int64 { return 0 }

// ShiftDeadlines implements coordination.Core.
func (c *Coordinator) ShiftDeadlines(int64) {}
