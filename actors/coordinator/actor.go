package coordinator

import (
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// coordinator is the actor that hosts a state machine. It loads the state when the local replica
// becomes leader, appends its writes and runs its timers. It reloads after a failed write.
type coordinator[C coordination.StateMachine] struct {
	host      *Host[C]
	kind      Kind[C]
	options   Options
	ref       *replica.Ref
	partition string // name for log records
	send      func(any)
	unwatch   func()
	progress  progress

	state                state
	epoch                int32         // leader epoch of the current or loading state; -1 while idle
	machine              C             // valid while serving
	generation           *generation   // messages from other generations are ignored
	lastFailure          time.Time     // last failed write or load
	queued               []*request[C] // received while loading
	awaitingConfirmation []*request[C] // waiting for a quorum to confirm leadership
	leaseStart           time.Time     // latest time at which leadership is confirmed

	timer          actors.Timer
	timerAt        int64
	lastClockCheck time.Time // see adjustForClockJump
}

// state is a coordinator's lifecycle state.
type state uint8

const (
	idle    state = iota // this node does not lead the partition
	loading              // waiting for the barrier or replaying the log
	serving              // the state machine is loaded
)

// generation identifies one state machine instance by pointer. It detects responses that arrive
// after a reload or reach a later actor with the same name.
//
// The blank field gives the type a size, because pointers to distinct zero-size variables may be
// equal.
type generation struct{ _ byte }

// Messages that a coordinator sends to itself.
type (
	viewChangedMessage struct{}
	deadlineMessage    struct{}
	// barrierResult reports that the log is fully committed and can be loaded, or an error.
	barrierResult struct {
		generation *generation
		err        *protocol.Error
	}
	// backoffExpired ends the pause after a failed write or load.
	backoffExpired struct{ generation *generation }
	// loadResult delivers a loaded state machine.
	loadResult[C coordination.StateMachine] struct {
		generation *generation
		machine    C
		startedAt  time.Time
		corrupt    corruptRecords
		err        error
	}
	// confirmResult delivers the outcome of a request's leadership check.
	confirmResult[C coordination.StateMachine] struct {
		request *request[C]
		sentAt  time.Time
		err     *protocol.Error
	}
	// appendResult delivers the outcome of a batch of writes.
	appendResult struct {
		generation *generation
		sentAt     time.Time
		writes     int
		err        *protocol.Error
	}
)

var (
	viewChanged     = &viewChangedMessage{}
	deadlineReached = &deadlineMessage{}
)

// now returns the state machine's time in Unix milliseconds. It hides a wall clock jump until
// adjustForClockJump runs, because deadlines set from the new time would otherwise be shifted
// twice.
func (c *coordinator[C]) now() int64 { return c.wallMillis(c.options.Runtime.Now()) }

// adjustForClockJump shifts all deadlines if the wall clock was stepped since the last call.
// Offsets need wall clock timestamps, but session durations must not change.
func (c *coordinator[C]) adjustForClockJump() {
	now := c.options.Runtime.Now()
	// Sub uses the monotonic clock.
	jump := now.UnixMilli() - c.lastClockCheck.Add(now.Sub(c.lastClockCheck)).UnixMilli()
	c.lastClockCheck = now

	if jump > -minClockJumpMillis && jump < minClockJumpMillis {
		return
	}
	c.machine.ShiftDeadlines(jump)
}

// wallMillis converts at to Unix milliseconds, ignoring clock jumps since lastClockCheck.
func (c *coordinator[C]) wallMillis(at time.Time) int64 {
	return c.lastClockCheck.Add(at.Sub(c.lastClockCheck)).UnixMilli()
}

// minClockJumpMillis is the smallest difference between the wall and monotonic clocks that counts
// as a jump.
const minClockJumpMillis = 10

// HasPriority implements actors.Prioritized, because a late heartbeat or commit affects many clients.
func (c *coordinator[C]) HasPriority() bool { return true }

// HandleBatch implements actors.Actor.
func (c *coordinator[C]) HandleBatch(messages []any) {
	c.progress.beginStep()
	defer c.progress.setIdle()

	batchStart := c.options.Runtime.Now()
	if c.state == serving {
		c.adjustForClockJump()

		// An append that failed for lack of space would discard the state machine. Rejecting writes
		// beforehand keeps it loaded, so that reads continue.
		c.machine.SetReadOnly(c.options.HasDiskSpace != nil && !c.options.HasDiskSpace())
	}

	for _, m := range messages {
		switch m := m.(type) {
		case *viewChangedMessage:
			c.syncWithLeadership()
		case *request[C]:
			c.handleRequest(m)
		case *barrierResult:
			c.onBarrierResult(m)
		case *backoffExpired:
			c.onBackoffExpired(m)
		case *loadResult[C]:
			c.onLoadResult(m)
		case *confirmResult[C]:
			c.onConfirmResult(m)
		case *appendResult:
			c.onAppendResult(m)
		case *deadlineMessage:
			c.timerAt = 0
		}
		c.progress.beginStep()
	}
	if c.state != serving {
		return
	}

	c.adjustForClockJump()
	c.updateConfirmMode()
	// Expire as of the batch start, because later heartbeats are still in the mailbox.
	c.machine.Expire(c.wallMillis(batchStart))

	// Flush once per mailbox batch, so that the writes of all its requests and expirations can
	// share log entries.
	c.flushWrites()
	if c.kind.AfterBatch != nil {
		c.kind.AfterBatch(c.machine, c.epoch)
	}
	c.scheduleTimer()
}

// Stopped implements actors.Actor.
func (c *coordinator[C]) Stopped() {
	c.unwatch()
	c.options.Watchdog.unwatch(&c.progress)
	c.abandon(errNotCoordinator)
	if c.timer != nil {
		c.timer.Stop()
	}
}

// maxQueued limits the requests that wait for a load. Further requests get
// COORDINATOR_LOAD_IN_PROGRESS.
const maxQueued = 10_000

func (c *coordinator[C]) handleRequest(m *request[C]) {
	// A failed barrier or load leaves the actor idle although it may still lead. A view change may
	// never follow, so the request starts the next attempt.
	if c.state == idle {
		c.syncWithLeadership()
	}

	switch {
	case c.state == serving:
		c.runRequest(m)
	case c.state == loading && len(c.queued) < maxQueued:
		c.queued = append(c.queued, m)
	case c.state == loading:
		m.reject(errLoading)
	default:
		m.reject(errNotCoordinator)
	}
}

// runRequest runs m, after a leadership check if m is linearizable.
func (c *coordinator[C]) runRequest(m *request[C]) {
	if m.linearizable {
		c.runAfterConfirmation(m)
		return
	}

	c.updateConfirmMode()
	m.run(c.now(), c.machine)
}

// drainQueue runs the requests queued during loading, or fails them if rejection is non-nil.
func (c *coordinator[C]) drainQueue(rejection *protocol.Error) {
	queued := c.queued
	c.queued = nil

	for _, m := range queued {
		// Count each request as a step, or the watchdog would mistake a long queue for a stuck
		// coordinator.
		c.progress.beginStep()
		if rejection != nil {
			m.reject(rejection)
		} else {
			c.runRequest(m)
		}
	}
}

// scheduleTimer sets the timer to the state machine's next deadline.
func (c *coordinator[C]) scheduleTimer() {
	next := c.machine.NextDeadline()
	if next == 0 || next == c.timerAt {
		return
	}

	c.timerAt = next
	if c.timer != nil {
		c.timer.Stop()
	}
	delay := time.Duration(max(next-c.now(), 1)) * time.Millisecond
	c.timer = c.options.Runtime.After(delay, func() {
		c.send(deadlineReached)
	})
}
