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

// actor is that of a place.
type actor struct {
	host    *Host
	nth     int64 // of all that were started
	place   Place
	send    func(message any)
	unwatch func()
	*waiters

	phase  phase
	demand demand

	// epoch is the leader's in which the state was read, or is being read.
	epoch int32
	core  *sharedelivery.Partition // non-nil in phaseInitializing and phaseActive
	group Settings                 // as the last request had them
	state sharestate.State         // as it is kept
	// asked counts what was asked of the state: other answers than the last are late.
	asked int
	rests int64 // until when nothing is written

	stateWriteInFlight  bool    // only while the state is loaded
	deadLettersInFlight bool    // in any phase: the write continues when the state is unloaded
	before              *posted // for a core that was forgotten, or an actor that was here before

	unknown     *protocol.Error         // why the state could not be read; the next Take is told
	early       []*Report               // that wait for the state
	unsaved     []func(*protocol.Error) // that wait for the next write
	writing     []func(*protocol.Error) // that wait for the one under way
	timer       actors.Timer            // nil if nothing is due
	due         int64
	expired     int64                                  // until when that was done which was due
	shown       atomic.Pointer[sharedelivery.Progress] // nil while nothing is known
	stamp       atomic.Pointer[stamp]                  // of the oldest record that was looked at last
	wakeWaiters bool                                   // records may have become available during the current Turn
	traces      traces
}

// What an actor is told, besides requests.
type (
	news struct{}                // the replica shows something else
	rung struct{ at int64 }      // the timer has
	left struct{ member string } // a member is gone
	over struct{}                // and so are all others
	// unread tells that members have all forgotten the place
	unread struct{}

	// kept tells how the state is, or why it is not known.
	kept struct {
		asked int
		is    sharestate.State
		err   *kerr.Error
	}
)

// request is a Take or a Report.
type request interface {
	actors.Request
	stamped() *arrival
	settings() Settings
	refuse(*protocol.Error)
	run(now int64, p *actor)
	unready(p *actor) // instead of run, before records may be handed out
}

// HandleBatch implements actors.Actor.
func (p *actor) HandleBatch(messages []any) {
	p.follow()
	now := p.host.now()
	if p.loaded() {
		p.clock(now)
	}
	for _, m := range messages {
		switch m := m.(type) {
		case request:
			p.expire(m.stamped().at)
			p.request(now, m)
			continue
		case *kept:
			p.answered(m)
		case *sought:
			p.found(m)
		case *posted:
			p.posted(m)
		case left:
			if p.loaded() {
				p.core.Release(now, m.member)
				p.traces.left(m.member, &p.group)
			}
		case over:
			p.demand = demandClosing
		case unread:
			if p.demand == demandInUse {
				p.demand = demandIdle
			}
		case rung:
			p.timer = nil
			p.expire(m.at)
		}
		p.wakeWaiters = true
	}
	p.shown.Store(nil)
	if p.loaded() {
		p.post()
		p.save(now)
		standing := p.core.Progress()
		p.shown.Store(&standing)
	}
	p.wakeAt(now)
	if p.wakeWaiters && p.worthAsking() {
		p.wake()
	}
	p.wakeWaiters = false
	p.stopIfUnused(now)
}

// Stopped implements actors.Actor.
func (p *actor) Stopped() {
	p.unwatch()
	p.abandon(errUnled)
	p.wakeAt(0)
	p.wake()
}

// follow forgets everything if the replica does not lead any more, or leads anew.
func (p *actor) follow() {
	if v := p.place.Replica.View(); v.Role != replica.Leader || v.Epoch != p.epoch {
		p.abandon(errUnled)
		p.epoch = v.Epoch
	}
}

// abandon forgets everything but what is kept elsewhere.
func (p *actor) abandon(why *protocol.Error) {
	p.asked++
	p.phase, p.core, p.stateWriteInFlight, p.unknown = phaseUnloaded, nil, false, nil
	p.traces.forget()
	refused := append(p.writing, p.unsaved...)
	for _, r := range p.early {
		refused = append(refused, r.refuse)
	}
	p.writing, p.unsaved, p.early = nil, nil, nil
	for _, refuse := range refused {
		refuse(why)
	}
}

// ready reports whether records may be handed out.
func (p *actor) ready() bool { return p.phase == phaseActive }

// available reports whether there is something to take.
func (p *actor) available() bool {
	if !p.ready() {
		return false
	}
	next, ok := p.core.Next()
	return ok && next < p.place.Replica.View().HighWatermark
}

// worthAsking reports whether who waits may be told something else than before: also that the state
// is not known, which has it read again. While it is being read there is nothing to be had.
func (p *actor) worthAsking() bool {
	return p.phase == phaseUnloaded || p.available()
}

func (p *actor) request(now int64, r request) {
	p.group = r.settings()
	switch {
	case p.place.Replica.View().Role != replica.Leader:
		r.refuse(errUnled)
	case p.ready():
		p.core.Configure(p.group.Config)
		r.run(now, p)
	default:
		if r.unready(p); p.phase == phaseUnloaded {
			p.phase = phaseLoading
			p.ask(sharestate.Read, sharestate.State{LeaderEpoch: p.epoch})
		}
	}
}

// ask has something done with the state. The answer comes as a message.
func (p *actor) ask(act sharestate.Act, is sharestate.State) {
	p.asked++
	asked, send := p.asked, p.send
	p.host.options.State(sharestate.Command{Act: act, Key: p.place.Key, Is: is}, func(is sharestate.State, err *kerr.Error) {
		send(&kept{asked, is, err})
	})
}

// answered takes how the state is kept now.
func (p *actor) answered(k *kept) {
	if k.asked != p.asked || !p.awaitingResponse() {
		return
	}
	p.stateWriteInFlight = false
	if k.err == sharestate.NoRoom && p.loaded() {
		p.crowded()
		return
	}
	if k.err != nil {
		reading := p.phase == phaseLoading
		if p.abandon(unkept(k.err)); reading {
			p.unknown = unkept(k.err)
		}
		return
	}
	p.state = k.is
	switch {
	case p.loaded():
		p.core.OnSaved()
		p.phase = phaseActive
	case p.seeks():
		p.seek(p.group.Ago)
	default:
		p.begin(p.start())
	}
	done := p.writing
	p.writing = nil
	for _, f := range done {
		f(nil)
	}
	if !p.ready() {
		return
	}
	early := p.early
	p.early = nil
	for _, r := range early {
		p.request(p.host.now(), r)
	}
}

// crowdedMS is how long nothing is written after there was no memory for it.
const crowdedMS = 1000

// crowded goes on with what is known, which nobody else has changed, and writes it later: the
// state grows with what is done out of order, and shrinks again. Who reported is told that it is
// not kept.
func (p *actor) crowded() {
	p.core.OnSaveFailed()
	p.rests = p.host.now() + crowdedMS
	done := p.writing
	p.writing = nil
	for _, f := range done {
		f(unkept(sharestate.NoRoom))
	}
}

// begin goes on where the group is, or at an offset if it has not been here.
func (p *actor) begin(first int64) {
	p.core = sharedelivery.New(p.group.Config, p.state.Saved)
	p.clock(p.host.now())
	switch {
	case p.state.Start == sharestate.Unset:
		p.core.Trim(first)
		p.phase = phaseInitializing
	case p.state.Done != sharestate.Untouched && p.core.Truncate(p.place.Replica.View().HighWatermark):
		// The state extended beyond the log, so committed records were lost. A start offset set by an
		// administrator (Untouched) is allowed to be beyond the log.
		p.phase = phaseInitializing
	default:
		p.phase = phaseActive
	}
}

// clock tells the core the time of day.
func (p *actor) clock(now int64) {
	p.core.SetClockOffset(p.host.options.Runtime.Now().UnixMilli() - now)
}

// unkept is what members are told if it is not known what is kept of their reports.
func unkept(err *kerr.Error) *protocol.Error {
	switch err {
	case kerr.FencedLeaderEpoch, kerr.FencedStateEpoch:
		return errUnled
	case kerr.InvalidRequest: // clients go on after this error alone
		return protocol.Errorf(kerr.UnknownServerError, "the share group has not begun to read the partition: its members send heartbeats first")
	}
	return protocol.Errorf(kerr.CoordinatorNotAvailable, "the state of the share partition cannot be kept now: %s", err.Description)
}

// batchesWritten is how many batches of states are written in a ms. Records that wait for their
// time, each between others, make a state that is large, and written whole for each of them: what
// else the nodes do is not to wait for that.
const batchesWritten = 200

// save writes what has changed, one write at a time.
func (p *actor) save(now int64) {
	if p.stateWriteInFlight || now < p.rests {
		return
	}
	saved, changed := p.core.Save()
	done := p.unsaved
	p.unsaved = nil
	if !changed {
		for _, f := range done {
			f(nil)
		}
		return
	}
	p.rests = now + int64(len(saved.Batches))/batchesWritten
	next := p.state
	next.Saved, p.writing = saved, done
	p.stateWriteInFlight = true
	p.ask(sharestate.Write, next)
}

// longestMS is the longest that a timer takes: a record may wait for centuries.
const longestMS = 24 * 60 * 60 * 1000

// wakeAt has a turn taken when the next record is taken back, or something may be written again.
func (p *actor) wakeAt(now int64) {
	due := int64(0)
	if p.loaded() {
		if due = p.core.NextDeadline(); !p.stateWriteInFlight && p.rests > now && (due == 0 || p.rests < due) {
			due = p.rests
		}
	}
	if due == p.due && p.timer != nil {
		return
	}
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
	if p.due = due; due > 0 {
		host, send := p.host, p.send
		p.timer = host.options.Runtime.After(time.Duration(min(max(due-now, 1), longestMS))*time.Millisecond, func() { host.ring(send) })
	}
}
