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

	// epoch is the leader's in which the state was read, or is being read.
	epoch int32
	core  *sharedelivery.Partition // nil until it was read
	group Settings                 // as the last request had them
	state sharestate.State         // as it is kept
	// asked counts what was asked of the state: other answers than the last are late.
	asked   int
	pending bool  // an answer
	rests   int64 // until when nothing is written

	posting bool    // dead letters are being written
	before  *posted // for a core that was forgotten, or an actor that was here before

	unknown *protocol.Error         // why the state could not be read; the next Take is told
	early   []*Report               // that wait for the state
	unsaved []func(*protocol.Error) // that wait for the next write
	writing []func(*protocol.Error) // that wait for the one under way
	timer   actors.Timer            // nil if nothing is due
	due     int64
	expired int64                                  // until when that was done which was due
	shown   atomic.Pointer[sharedelivery.Standing] // nil while nothing is known
	stamp   atomic.Pointer[stamp]                  // of the oldest record that was looked at last
	fresh   bool                                   // there may be something for those who wait
	over    bool                                   // nobody comes any more
	unread  bool                                   // nobody takes any more, as far as is known
	traces  traces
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
	actors.Asking
	stamped() *arrival
	settings() Settings
	refuse(*protocol.Error)
	run(now int64, p *actor)
	unready(p *actor) // instead of run, before records may be handed out
}

// Turn implements actors.Actor.
func (p *actor) Turn(messages []any) {
	p.follow()
	now := p.host.now()
	if p.core != nil {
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
			if p.core != nil {
				p.core.Release(now, m.member)
				p.traces.left(m.member, &p.group)
			}
		case over:
			p.over = true
		case unread:
			p.unread = true
		case rung:
			p.timer = nil
			p.expire(m.at)
		}
		p.fresh = true
	}
	p.shown.Store(nil)
	if p.core != nil {
		p.post()
		p.save(now)
		standing := p.core.Standing()
		p.shown.Store(&standing)
	}
	p.wakeAt(now)
	if p.fresh && p.worthAsking() {
		p.wake()
	}
	p.fresh = false
	p.end(now)
}

// end has the actor end if nobody needs it, and it has nothing left to write. Members that read
// elsewhere may still say what became of the records that they have.
func (p *actor) end(now int64) {
	switch {
	case p.pending, p.posting, p.core != nil && p.rests > now:
	case p.over:
		p.host.ended(p)
	case p.unread && (p.core == nil || p.core.Standing().Locked == 0):
		p.unread = false // or else somebody came back, who forgets it again
		p.host.vacate(p)
	}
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
	p.core, p.pending, p.unknown = nil, false, nil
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
func (p *actor) ready() bool { return p.core != nil && p.state.Start != sharestate.Unset }

// available reports whether there is something to take.
func (p *actor) available() bool {
	next, ok := p.core.Next()
	return p.ready() && ok && next < p.place.Replica.View().HighWatermark
}

// worthAsking reports whether who waits may be told something else than before: also that the state
// is not known, which has it read again. While it is being read there is nothing to be had.
func (p *actor) worthAsking() bool {
	if p.core == nil {
		return !p.pending
	}
	return p.available()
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
		if r.unready(p); p.core == nil && !p.pending {
			p.ask(sharestate.Read, sharestate.State{LeaderEpoch: p.epoch})
		}
	}
}

// ask has something done with the state. The answer comes as a message.
func (p *actor) ask(act sharestate.Act, is sharestate.State) {
	p.asked++
	p.pending = true
	asked, send := p.asked, p.send
	p.host.options.State(sharestate.Command{Act: act, Key: p.place.Key, Is: is}, func(is sharestate.State, err *kerr.Error) {
		send(&kept{asked, is, err})
	})
}

// answered takes how the state is kept now.
func (p *actor) answered(k *kept) {
	if k.asked != p.asked || !p.pending {
		return
	}
	p.pending = false
	if k.err == sharestate.NoRoom && p.core != nil {
		p.crowded()
		return
	}
	if k.err != nil {
		reading := p.core == nil
		if p.abandon(unkept(k.err)); reading {
			p.unknown = unkept(k.err)
		}
		return
	}
	p.state = k.is
	switch {
	case p.core != nil:
		p.core.Kept()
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
	p.core.Unkept()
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
	if p.state.Start == sharestate.Unset {
		p.core.Trim(first)
		return
	}
	// A leader has all that was committed, unless that was lost. What somebody set is waited for.
	if p.state.Done != sharestate.Untouched && p.core.Cut(p.place.Replica.View().HighWatermark) {
		p.state.Start = sharestate.Unset // until it is kept anew
	}
}

// clock tells the core the time of day.
func (p *actor) clock(now int64) { p.core.Clock(p.host.options.Runtime.Now().UnixMilli() - now) }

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
	if p.pending || now < p.rests {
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
	p.ask(sharestate.Write, next)
}

// longestMS is the longest that a timer takes: a record may wait for centuries.
const longestMS = 24 * 60 * 60 * 1000

// wakeAt has a turn taken when the next record is taken back, or something may be written again.
func (p *actor) wakeAt(now int64) {
	due := int64(0)
	if p.core != nil {
		if due = p.core.Due(); !p.pending && p.rests > now && (due == 0 || p.rests < due) {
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
