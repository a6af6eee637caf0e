package sharepartition

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/storage"
)

// Options are what a host needs of the node. All functions are safe for any goroutine.
type Options struct {
	Host    actors.Host
	Runtime actors.Runtime
	// State has something done with the state of a place, wherever that is kept. done is called once,
	// on any goroutine, in bounded time; State does not block.
	State func(c sharestate.Command, done sharestate.Outcome)
	// Letters writes dead letters. done is called once with the offset up to which there is nothing
	// left to write, on any goroutine, in bounded time unless the node stops; Letters does not block.
	Letters func(o deadletter.Order, done func(upto int64))
	Tracer  *tracing.Tracer // nil while tracing is off
}

// Place is a partition of a topic as one group reads it.
type Place struct {
	sharestate.Key
	Replica *replica.Ref // that leads it here
	Name    string       // of the topic, for traces
}

// Host has the share partitions of a node. Safe for any goroutine.
type Host struct {
	options Options
	began   time.Time

	// mu is held while an actor is sent something: none comes from a member that has left, and
	// they come in the order of their times.
	mu      sync.Mutex
	groups  map[string]*audience
	running map[*actor]actors.Address   // also those that nobody comes to any more
	ordered map[sharestate.Key][]*actor // who is told of the dead letters that are being written
	started int64                       // actors, ever
	closed  bool
	counts
}

// audience are the members of a group that are here, and what they read.
type audience struct {
	members map[string]bool
	actors  map[sharestate.Key]*seat
}

// seat is where an actor is reached.
type seat struct {
	actors.Address
	of     *actor
	unread bool // nobody takes records there any more, or ever did
}

// inOrder returns the actors of an audience as they were started: what is done to several is done
// in one order, or the simulator could not repeat it.
func (a *audience) inOrder() []*actor {
	all := make([]*actor, 0, len(a.actors))
	for _, s := range a.actors {
		all = append(all, s.of)
	}
	slices.SortFunc(all, earlier)
	return all
}

func earlier(a, b *actor) int { return cmp.Compare(a.nth, b.nth) }

// New makes a host.
func New(o Options) *Host {
	return &Host{options: o, began: o.Runtime.Now(), groups: make(map[string]*audience), running: make(map[*actor]actors.Address), ordered: make(map[sharestate.Key][]*actor)}
}

// now is the time in ms by a clock that nobody sets, from 1 on.
func (h *Host) now() int64 { return h.options.Runtime.Now().Sub(h.began).Milliseconds() + 1 }

// Admit has a member of a group take records here.
func (h *Host) Admit(group, member string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.groups[group]
	if a == nil {
		a = &audience{members: make(map[string]bool), actors: make(map[sharestate.Key]*seat)}
		h.groups[group] = a
	}
	a.members[member] = true
}

// Leave has others get what a member has not reported on, and refuses what it still asks.
func (h *Host) Leave(group, member string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.groups[group]
	if a == nil || !a.members[member] {
		return
	}
	delete(a.members, member)
	last := len(a.members) == 0
	if last {
		delete(h.groups, group)
	}
	for _, p := range a.inOrder() {
		if p.send(left{member}); last {
			p.send(over{})
		}
	}
}

// errUnled sends a member to look for the leader anew.
var errUnled = protocol.Errorf(kerr.NotLeaderForPartition, "this node does not share the partition now")

// Take asks for records; see Take.
func (h *Host) Take(at Place, t *Take) { h.send(at, t.Member, true, t) }

// Report says what became of records; see Report.
func (h *Host) Report(at Place, r *Report) { h.send(at, r.Member, false, r) }

// Watch calls wake whenever there may be something new to take at a place, until cancel is called.
// wake must be cheap and must not block.
func (h *Host) Watch(at Place, member string, wake func()) (cancel func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s, err := h.seat(at, member); err == nil {
		s.unread = false
		return s.of.add(wake)
	}
	return func() {}
}

// send gives a message to the actor of a place, where its member reads, or only says something of
// what it read.
func (h *Host) send(at Place, member string, reads bool, message request) {
	h.mu.Lock()
	s, err := h.seat(at, member)
	if err == nil {
		s.unread, message.stamped().at = s.unread && !reads, h.now()
		if s.Send(message); s.unread {
			s.Send(unread{})
		}
	}
	h.mu.Unlock()
	if err != nil {
		message.OnUndelivered()
	}
}

// seat returns the actor of a place, which is started for the first who comes. The caller holds mu.
func (h *Host) seat(at Place, member string) (*seat, error) {
	a := h.groups[at.Group]
	if a == nil || !a.members[member] || h.closed {
		return nil, errUnled
	}
	if s := a.actors[at.Key]; s != nil {
		if s.of.place.Replica == at.Replica {
			return s, nil
		}
		s.Send(over{}) // the replica was removed from this node, and came back as another one
	}
	h.started++
	p := &actor{host: h, nth: h.started, place: at, waiters: &waiters{}, epoch: -1, traces: traces{tracer: h.options.Tracer, place: at}}
	address, err := h.options.Host.Spawn(fmt.Sprintf("share-%d-%d", at.Replica.Replica, h.started), p)
	if err != nil {
		return nil, err
	}
	p.send, h.running[p] = address.Send, address
	p.unwatch = at.Replica.Watch(func() { address.Send(news{}) })
	s := &seat{address, p, true}
	a.actors[at.Key] = s
	return s, nil
}

// Forget ends the actors of a shard that is gone from this node: its topic was deleted, or it has
// moved. The members of their groups may stay for years.
func (h *Host) Forget(s storage.RaftGroupID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range h.groups {
		maps.DeleteFunc(a.actors, func(_ sharestate.Key, is *seat) bool {
			gone := is.of.place.Replica.RaftGroup == s
			if gone {
				is.Send(over{})
			}
			return gone
		})
	}
}

// Close stops all actors.
func (h *Host) Close() {
	var stopped sync.WaitGroup
	h.mu.Lock()
	h.closed = true
	for _, p := range slices.SortedFunc(maps.Keys(h.running), earlier) {
		stopped.Add(1)
		h.running[p].Stop(stopped.Done)
	}
	clear(h.running)
	h.mu.Unlock()
	stopped.Wait()
}

// ended stops an actor that nobody comes to any more, and that has nothing left to write.
func (h *Host) ended(p *actor) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stop(p)
}

// stop has an actor take no more messages than it has. The caller holds mu.
func (h *Host) stop(p *actor) {
	if address := h.running[p]; address != nil {
		delete(h.running, p)
		address.Stop(func() {})
	}
}

// waiters are woken when there may be something new.
type waiters struct {
	mu  sync.Mutex
	all map[*func()]bool
}

func (w *waiters) add(wake func()) (cancel func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.all == nil {
		w.all = make(map[*func()]bool)
	}
	w.all[&wake] = true
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.all, &wake)
	}
}

func (w *waiters) wake() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for f := range w.all {
		(*f)()
	}
}
