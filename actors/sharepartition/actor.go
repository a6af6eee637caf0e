package sharepartition

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// actor serves one share partition.
//
// Races between lock timers and state writes can lock records permanently or redeliver acknowledged
// records (ADR 20). Timeouts, write results and departures of members are therefore all messages,
// and only the actor changes the delivery state.
//
// A batch first changes the state in memory. At its end, the actor writes the whole state to the
// share coordinator if it changed, unless a write is in flight or nextWriteAt is still ahead.
// Acknowledgements wait in unsaved meanwhile and share the next write. Acquisitions write nothing;
// see confirmAndDeliver.
type actor struct {
	host     *Host
	sequence int64 // position in the host's start order
	target   Target
	send     func(message any)
	unwatch  func()
	waiters  replica.Watchers // notified when records may be available

	phase  phase
	demand demand
	// replicaRemoved ends the dead-letter writes. If the partition moved, its leader resumes them.
	replicaRemoved bool

	// epoch is the leader epoch in which the state was requested.
	epoch    int32
	delivery *sharedelivery.Partition // non-nil in phaseInitializing and phaseActive
	group    Settings                 // from the latest request
	state    sharestate.State         // last persisted state
	// requestID identifies the latest state command or offset lookup. Responses with other IDs are
	// stale.
	requestID   int
	nextWriteAt int64 // earliest time of the next state write, in host milliseconds

	stateWriteInFlight  bool              // only while the state is loaded
	deadLettersInFlight bool              // in any phase: the write continues when the state is unloaded
	priorDeadLetters    *deadLetterResult // result of a write started by an unloaded state or a previous actor
	deadLetterRetry     deadLetterRetry

	loadErr         *protocol.Error         // last load failure, reported to the next fetch
	queuedAcks      []*AckRequest           // waiting for the state to load
	unsaved         []func(*protocol.Error) // callbacks waiting for the next write
	writing         []func(*protocol.Error) // callbacks waiting for the in-flight write
	timer           actors.Timer            // nil without a deadline
	timerDeadline   int64
	expiredThrough  int64                                  // time up to which deadlines have been processed
	progress        atomic.Pointer[sharedelivery.Progress] // published for Stats; nil while unloaded
	oldestTimestamp atomic.Pointer[offsetTimestamp]        // cached timestamp of the oldest incomplete record
	// records may have become available during the current mailbox batch
	wakeWaiters bool
	traces      traceTracker
	sizes       sizeEstimator
}

// Actor messages other than requests.
type (
	viewChanged    struct{}                // the replica published a new view
	timerFired     struct{ at int64 }      // the deadline timer expired
	memberLeft     struct{ member string } // a member's session ended
	closeRequested struct{}                // the last member left or the replica was replaced
	replicaRemoved struct{}                // the replica was deleted or moved; its last view may still show it leading
	// partitionUnused reports that no share session includes the partition.
	partitionUnused struct{}

	// stateResponse is the result of a share coordinator command.
	stateResponse struct {
		requestID int
		state     sharestate.State
		err       *kerr.Error
	}
)

// request is a FetchRequest or an AckRequest.
type request interface {
	actors.Request
	arrivalTime() *arrival
	settings() Settings
	fail(*protocol.Error)
	run(now int64, p *actor)
	onNotReady(p *actor) // called instead of run until the actor is active
}

// HandleBatch implements actors.Actor.
func (a *actor) HandleBatch(messages []any) {
	a.checkLeadership()
	now := a.host.now()
	if a.isLoaded() {
		a.syncClock(now)
	}

	for _, m := range messages {
		switch m := m.(type) {
		case request:
			a.expire(m.arrivalTime().at)
			a.handleRequest(now, m)
			continue
		case *stateResponse:
			a.onStateResponse(m)
		case *seekResult:
			a.onSeekResult(m)
		case *deadLetterResult:
			a.onDeadLetterResult(now, m)
		case resumeRequested:
			a.onResumeRequested(m)
		case memberLeft:
			if a.isLoaded() {
				a.delivery.Release(now, m.member)
				a.traces.onMemberLeft(m.member, &a.group)
			}
		case closeRequested:
			a.demand = demandClosing
		case replicaRemoved:
			a.demand = demandClosing
			a.replicaRemoved = true
		case partitionUnused:
			if a.demand == demandInUse {
				a.demand = demandIdle
			}
		case timerFired:
			a.timer = nil
			a.expire(m.at)
		}
		a.wakeWaiters = true
	}

	a.progress.Store(nil)
	if a.isLoaded() {
		a.retryDeadLettersIfDue(now)
		a.writeDeadLetters()
		a.persistState(now)
		progress := a.delivery.Progress()
		a.progress.Store(&progress)
	}

	a.scheduleTimer(now)
	if a.wakeWaiters && a.shouldWakeWaiters() {
		a.waiters.NotifyWatchers()
	}
	a.wakeWaiters = false

	a.stopIfUnused(now)
}

// Stopped implements actors.Actor.
func (a *actor) Stopped() {
	a.unwatch()
	a.unloadState(errNotLeader)
	a.scheduleTimer(0)
	a.waiters.NotifyWatchers()
}

// checkLeadership unloads the state if the replica lost leadership or its epoch changed.
func (a *actor) checkLeadership() {
	if v := a.target.Replica.View(); v.Role != replica.Leader || v.Epoch != a.epoch {
		a.unloadState(errNotLeader)
		a.epoch = v.Epoch
	}
}

// unloadState discards the in-memory state and fails all pending acknowledgements with cause.
func (a *actor) unloadState(cause *protocol.Error) {
	// The response to a command or lookup that is still in flight becomes stale.
	a.requestID++
	a.phase = phaseUnloaded
	a.delivery = nil
	a.stateWriteInFlight = false
	a.loadErr = nil
	a.deadLetterRetry.reset()
	a.traces.reset()

	callbacks := append(a.writing, a.unsaved...)
	for _, r := range a.queuedAcks {
		callbacks = append(callbacks, r.fail)
	}
	a.writing = nil
	a.unsaved = nil
	a.queuedAcks = nil

	for _, fail := range callbacks {
		fail(cause)
	}
}

// isActive reports whether records may be delivered.
func (a *actor) isActive() bool { return a.phase == phaseActive }

// hasAvailableRecords reports whether a fetch could acquire records.
func (a *actor) hasAvailableRecords() bool {
	if !a.isActive() {
		return false
	}
	next, ok := a.delivery.Next()
	return ok && next < a.target.Replica.View().HighWatermark
}

// shouldWakeWaiters reports whether a repeated fetch could make progress, by acquiring records or
// by triggering a state load.
func (a *actor) shouldWakeWaiters() bool {
	return a.phase == phaseUnloaded || a.hasAvailableRecords()
}

func (a *actor) handleRequest(now int64, r request) {
	a.group = r.settings()
	switch {
	case a.target.Replica.View().Role != replica.Leader:
		r.fail(errNotLeader)
	case a.isActive():
		a.delivery.Configure(a.group.Config)
		r.run(now, a)
	default:
		r.onNotReady(a)
		a.loadStateIfUnloaded()
	}
}

// loadStateIfUnloaded starts reading the persisted state. The replica must be the leader.
func (a *actor) loadStateIfUnloaded() {
	if a.phase == phaseUnloaded {
		a.phase = phaseLoading
		a.sendStateCommand(sharestate.Read, sharestate.State{LeaderEpoch: a.epoch})
	}
}

// sendStateCommand sends a command to the share coordinator. The result arrives as a stateResponse.
func (a *actor) sendStateCommand(op sharestate.Op, state sharestate.State) {
	a.requestID++
	requestID := a.requestID
	send := a.send

	a.host.options.State(sharestate.Command{Op: op, Key: a.target.Key, State: state, Caller: a.target.Tenant},
		func(state sharestate.State, err *kerr.Error) {
			send(&stateResponse{requestID: requestID, state: state, err: err})
		})
}

// onStateResponse handles a completed state read or write.
func (a *actor) onStateResponse(response *stateResponse) {
	if response.requestID != a.requestID || !a.awaitingResponse() {
		return
	}

	a.stateWriteInFlight = false
	if response.err == sharestate.ErrMemoryLimit && a.isLoaded() {
		a.onMemoryLimit()
		return
	}
	if response.err != nil {
		// A failed write may still take effect, so the state in memory is no longer reliable. The
		// next request reads the state again, which also fences that write.
		reading := a.phase == phaseLoading
		a.unloadState(translateStateError(response.err))
		if reading {
			a.loadErr = translateStateError(response.err)
		}
		return
	}

	a.state = response.state
	switch {
	case a.isLoaded():
		a.delivery.OnSaved()
		a.phase = phaseActive
	case a.needsSeek():
		a.seekStartOffset(a.group.Lookback)
	default:
		a.initDelivery(a.defaultStartOffset())
	}

	callbacks := a.writing
	a.writing = nil
	for _, f := range callbacks {
		f(nil)
	}

	if !a.isActive() {
		return
	}
	queued := a.queuedAcks
	a.queuedAcks = nil
	for _, r := range queued {
		a.handleRequest(a.host.now(), r)
	}
}

// memoryLimitBackoffMS is the write delay after sharestate.ErrMemoryLimit.
const memoryLimitBackoffMS = 1000

// onMemoryLimit fails the acknowledgements of a rejected write and schedules a retry. The in-memory
// state stays valid, because no other writer has intervened, and it shrinks as out-of-order gaps
// close.
func (a *actor) onMemoryLimit() {
	a.delivery.OnSaveFailed()
	a.nextWriteAt = a.host.now() + memoryLimitBackoffMS

	done := a.writing
	a.writing = nil
	for _, f := range done {
		f(translateStateError(sharestate.ErrMemoryLimit))
	}
}

// initDelivery builds the delivery state from the persisted state, starting at first if no start
// offset is set.
func (a *actor) initDelivery(first int64) {
	a.delivery = sharedelivery.New(a.group.Config, a.state.Snapshot)
	a.syncClock(a.host.now())

	if a.state.Start == sharestate.Unset {
		// Deliver nothing until the start offset is durable. Otherwise, the next leader could
		// resolve the reset policy to a different offset.
		a.delivery.Trim(first)
		a.phase = phaseInitializing
		return
	}

	// If the state extends beyond the log, committed records were lost. A start offset set by an
	// administrator (Untouched) is allowed to be beyond the log.
	if a.state.Done != sharestate.Untouched {
		truncated := a.delivery.Truncate(a.target.Replica.View().HighWatermark)
		if truncated {
			a.phase = phaseInitializing
			return
		}
	}

	a.phase = phaseActive
}

// syncClock updates the delivery state's wall clock offset.
func (a *actor) syncClock(now int64) {
	a.delivery.SetClockOffset(a.host.options.Runtime.Now().UnixMilli() - now)
}

// translateStateError converts a share coordinator error to the error returned to members.
func translateStateError(err *kerr.Error) *protocol.Error {
	switch err {
	case kerr.FencedLeaderEpoch, kerr.FencedStateEpoch:
		return errNotLeader
	case kerr.InvalidRequest: // clients continue only after the error code below
		return protocol.Errorf(kerr.UnknownServerError,
			"share group has not initialized this partition: members must send a heartbeat first")
	}
	return protocol.Errorf(kerr.CoordinatorNotAvailable, "share partition state is temporarily unavailable: %s",
		err.Description)
}

// stateBatchesPerMS limits the rate of state writes. Interleaved delayed records produce a large
// state that is rewritten for each record, which must not starve other work.
const stateBatchesPerMS = 200

// persistState writes the state if it changed. At most one write is in flight.
func (a *actor) persistState(now int64) {
	if a.stateWriteInFlight || now < a.nextWriteAt {
		return
	}

	saved, changed := a.delivery.Save()
	done := a.unsaved
	a.unsaved = nil
	if !changed {
		for _, f := range done {
			f(nil)
		}
		return
	}

	a.nextWriteAt = now + int64(len(saved.Batches))/stateBatchesPerMS
	next := a.state
	next.Snapshot = saved
	a.writing = done
	a.stateWriteInFlight = true
	a.sendStateCommand(sharestate.Write, next)
}

// maxTimerMS caps the timer duration, because delivery times can be centuries away.
const maxTimerMS = 24 * 60 * 60 * 1000

// scheduleTimer arms the timer for the next record deadline, permitted state write or dead-letter
// retry.
func (a *actor) scheduleTimer(now int64) {
	due := int64(0)
	if a.isLoaded() {
		due = a.nextExpiry()
		writeDelayed := !a.stateWriteInFlight && a.nextWriteAt > now
		if writeDelayed && (due == 0 || a.nextWriteAt < due) {
			due = a.nextWriteAt
		}
		if retry := &a.deadLetterRetry; retry.isWaiting() && (due == 0 || retry.dueAt < due) {
			due = retry.dueAt
		}
	}
	if due == a.timerDeadline && a.timer != nil {
		return
	}

	if a.timer != nil {
		a.timer.Stop()
		a.timer = nil
	}

	a.timerDeadline = due
	if due > 0 {
		host := a.host
		send := a.send
		delay := time.Duration(min(max(due-now, 1), maxTimerMS)) * time.Millisecond
		a.timer = host.options.Runtime.After(delay, func() {
			host.sendTimerFired(send)
		})
	}
}
