package sharepartition

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
)

// actor serves one share partition.
type actor struct {
	host     *Host
	sequence int64 // position in the host's start order
	target   Target
	send     func(message any)
	unwatch  func()
	*waiters

	phase  phase
	demand demand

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
}

// Actor messages other than requests.
type (
	viewChanged    struct{}                // the replica published a new view
	timerFired     struct{ at int64 }      // the deadline timer expired
	memberLeft     struct{ member string } // a member's session ended
	closeRequested struct{}                // the last member left or the replica was removed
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
func (p *actor) HandleBatch(messages []any) {
	p.checkLeadership()
	now := p.host.now()
	if p.isLoaded() {
		p.syncClock(now)
	}
	for _, m := range messages {
		switch m := m.(type) {
		case request:
			p.expire(m.arrivalTime().at)
			p.handleRequest(now, m)
			continue
		case *stateResponse:
			p.onStateResponse(m)
		case *seekResult:
			p.onSeekResult(m)
		case *deadLetterResult:
			p.onDeadLetterResult(m)
		case memberLeft:
			if p.isLoaded() {
				p.delivery.Release(now, m.member)
				p.traces.onMemberLeft(m.member, &p.group)
			}
		case closeRequested:
			p.demand = demandClosing
		case partitionUnused:
			if p.demand == demandInUse {
				p.demand = demandIdle
			}
		case timerFired:
			p.timer = nil
			p.expire(m.at)
		}
		p.wakeWaiters = true
	}
	p.progress.Store(nil)
	if p.isLoaded() {
		p.writeDeadLetters()
		p.persistState(now)
		progress := p.delivery.Progress()
		p.progress.Store(&progress)
	}
	p.scheduleTimer(now)
	if p.wakeWaiters && p.shouldWakeWaiters() {
		p.wake()
	}
	p.wakeWaiters = false
	p.stopIfUnused(now)
}

// Stopped implements actors.Actor.
func (p *actor) Stopped() {
	p.unwatch()
	p.unloadState(errNotLeader)
	p.scheduleTimer(0)
	p.wake()
}

// checkLeadership unloads the state if the replica lost leadership or its epoch changed.
func (p *actor) checkLeadership() {
	if v := p.target.Replica.View(); v.Role != replica.Leader || v.Epoch != p.epoch {
		p.unloadState(errNotLeader)
		p.epoch = v.Epoch
	}
}

// unloadState discards the in-memory state and fails all pending acknowledgements with cause.
func (p *actor) unloadState(cause *protocol.Error) {
	p.requestID++
	p.phase, p.delivery, p.stateWriteInFlight, p.loadErr = phaseUnloaded, nil, false, nil
	p.traces.reset()
	callbacks := append(p.writing, p.unsaved...)
	for _, r := range p.queuedAcks {
		callbacks = append(callbacks, r.fail)
	}
	p.writing, p.unsaved, p.queuedAcks = nil, nil, nil
	for _, fail := range callbacks {
		fail(cause)
	}
}

// isActive reports whether records may be delivered.
func (p *actor) isActive() bool { return p.phase == phaseActive }

// hasAvailableRecords reports whether a fetch could acquire records.
func (p *actor) hasAvailableRecords() bool {
	if !p.isActive() {
		return false
	}
	next, ok := p.delivery.Next()
	return ok && next < p.target.Replica.View().HighWatermark
}

// shouldWakeWaiters reports whether a repeated fetch could make progress, by acquiring records or
// by triggering a state load.
func (p *actor) shouldWakeWaiters() bool {
	return p.phase == phaseUnloaded || p.hasAvailableRecords()
}

func (p *actor) handleRequest(now int64, r request) {
	p.group = r.settings()
	switch {
	case p.target.Replica.View().Role != replica.Leader:
		r.fail(errNotLeader)
	case p.isActive():
		p.delivery.Configure(p.group.Config)
		r.run(now, p)
	default:
		if r.onNotReady(p); p.phase == phaseUnloaded {
			p.phase = phaseLoading
			p.sendStateCommand(sharestate.Read, sharestate.State{LeaderEpoch: p.epoch})
		}
	}
}

// sendStateCommand sends a command to the share coordinator. The result arrives as a stateResponse.
func (p *actor) sendStateCommand(op sharestate.Op, state sharestate.State) {
	p.requestID++
	requestID, send := p.requestID, p.send
	p.host.options.State(sharestate.Command{Op: op, Key: p.target.Key, State: state, Caller: p.target.Tenant},
		func(state sharestate.State, err *kerr.Error) {
			send(&stateResponse{requestID, state, err})
		})
}

// onStateResponse handles a completed state read or write.
func (p *actor) onStateResponse(k *stateResponse) {
	if k.requestID != p.requestID || !p.awaitingResponse() {
		return
	}
	p.stateWriteInFlight = false
	if k.err == sharestate.ErrMemoryLimit && p.isLoaded() {
		p.onMemoryLimit()
		return
	}
	if k.err != nil {
		reading := p.phase == phaseLoading
		if p.unloadState(translateStateError(k.err)); reading {
			p.loadErr = translateStateError(k.err)
		}
		return
	}
	p.state = k.state
	switch {
	case p.isLoaded():
		p.delivery.OnSaved()
		p.phase = phaseActive
	case p.needsSeek():
		p.seekStartOffset(p.group.Lookback)
	default:
		p.initDelivery(p.defaultStartOffset())
	}
	done := p.writing
	p.writing = nil
	for _, f := range done {
		f(nil)
	}
	if !p.isActive() {
		return
	}
	queued := p.queuedAcks
	p.queuedAcks = nil
	for _, r := range queued {
		p.handleRequest(p.host.now(), r)
	}
}

// memoryLimitBackoffMS is the write delay after sharestate.ErrMemoryLimit.
const memoryLimitBackoffMS = 1000

// onMemoryLimit fails the acknowledgements of a rejected write and schedules a retry. The in-memory
// state stays valid, because no other writer has intervened, and it shrinks as out-of-order gaps
// close.
func (p *actor) onMemoryLimit() {
	p.delivery.OnSaveFailed()
	p.nextWriteAt = p.host.now() + memoryLimitBackoffMS
	done := p.writing
	p.writing = nil
	for _, f := range done {
		f(translateStateError(sharestate.ErrMemoryLimit))
	}
}

// initDelivery builds the delivery state from the persisted state, starting at first if no start
// offset is set.
func (p *actor) initDelivery(first int64) {
	p.delivery = sharedelivery.New(p.group.Config, p.state.Snapshot)
	p.syncClock(p.host.now())
	switch {
	case p.state.Start == sharestate.Unset:
		p.delivery.Trim(first)
		p.phase = phaseInitializing
	case p.state.Done != sharestate.Untouched && p.delivery.Truncate(p.target.Replica.View().HighWatermark):
		// The state extended beyond the log, so committed records were lost. A start offset set by an
		// administrator (Untouched) is allowed to be beyond the log.
		p.phase = phaseInitializing
	default:
		p.phase = phaseActive
	}
}

// syncClock updates the delivery state's wall clock offset.
func (p *actor) syncClock(now int64) {
	p.delivery.SetClockOffset(p.host.options.Runtime.Now().UnixMilli() - now)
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
func (p *actor) persistState(now int64) {
	if p.stateWriteInFlight || now < p.nextWriteAt {
		return
	}
	saved, changed := p.delivery.Save()
	done := p.unsaved
	p.unsaved = nil
	if !changed {
		for _, f := range done {
			f(nil)
		}
		return
	}
	p.nextWriteAt = now + int64(len(saved.Batches))/stateBatchesPerMS
	next := p.state
	next.Snapshot, p.writing = saved, done
	p.stateWriteInFlight = true
	p.sendStateCommand(sharestate.Write, next)
}

// maxTimerMS caps the timer duration, because delivery times can be centuries away.
const maxTimerMS = 24 * 60 * 60 * 1000

// scheduleTimer arms the timer for the next record deadline or permitted state write.
func (p *actor) scheduleTimer(now int64) {
	due := int64(0)
	if p.isLoaded() {
		if due = p.delivery.NextDeadline(); !p.stateWriteInFlight && p.nextWriteAt > now &&
			(due == 0 || p.nextWriteAt < due) {
			due = p.nextWriteAt
		}
	}
	if due == p.timerDeadline && p.timer != nil {
		return
	}
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
	if p.timerDeadline = due; due > 0 {
		host, send := p.host, p.send
		p.timer = host.options.Runtime.After(time.Duration(min(max(due-now, 1), maxTimerMS))*time.Millisecond, func() {
			host.sendTimerFired(send)
		})
	}
}
