package world

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Process is one life of a node, or what stands for the clients' machines: tasks, actors, and what
// they wait for.
type Process struct {
	world   *World
	Machine *Machine // nil for the clients'
	Alive   bool

	tasks   []seat
	ended   bool    // some of them have
	ready   []*task // to go on in this event
	running *task
	turns   []*mailbox // actors with messages, to turn in this event
	busy    Instant    // with the turns before, until then: see World.TurnCost
	Pending []Asked    // requests that are not answered

	Node    *node.Node
	image   *metadata.Image // as of the last look
	links   *links
	journal *journaling
	Handler server.Handler // what answers clients
	Open    bool           // clients are let in
	mail    map[string]*mailbox
	Paused  bool    // stopped by a signal: nothing of it happens until it goes on
	Delayed []Event // what should have happened meanwhile
}

// seat is a task and what it waits for, nothing while it does not. After every event all of them
// are looked through, so they lie side by side in memory.
type seat struct {
	news
	task *task
}

// Asked is a request that a process has to answer.
type Asked struct {
	Pending *server.Pending
	What    kmsg.Request
	Since   Instant
	Answer  func(*server.Pending)
}

func (a *Asked) answered() bool {
	select {
	case <-a.Pending.Ready():
		return true
	default:
		return false
	}
}

func newProcess(w *World, m *Machine) *Process {
	return &Process{world: w, Machine: m, Alive: true, mail: make(map[string]*mailbox)}
}

// Name is what the story calls it.
func (p *Process) Name() string {
	if p.Machine == nil {
		return "clients"
	}
	return p.Machine.Name()
}

// After has f done in this process once d has passed.
func (p *Process) After(d time.Duration, f func()) {
	p.world.Agenda.Add(Event{At: p.world.Now.Plus(d), On: p, Do: f})
}

// wake has a task go on in this event, and tells it what came.
func (p *Process) wake(t *task, got int) {
	t.parked, t.got = false, got
	p.tasks[t.at].news = news{}
	p.ready = append(p.ready, t)
}

// settle lets everything run that can: tasks that go on, actors with messages, tasks whose news
// have come, answers that are there.
func (p *Process) settle() {
	for p.Alive {
		switch {
		case len(p.ready) > 0:
			t := p.ready[0]
			p.ready = p.ready[1:]
			t.run()
		case len(p.turns) > 0:
			m := p.turns[0]
			p.turns = p.turns[1:]
			m.turn()
		case !p.poll():
			return
		}
	}
}

// poll looks who can go on; false if nobody can.
func (p *Process) poll() bool {
	if p.ended {
		p.tidy()
	}
	any := false
	var empty <-chan struct{}
	for i := range p.tasks {
		if got := p.tasks[i].poll(&empty); got >= 0 {
			p.wake(p.tasks[i].task, got)
			any = true
		}
	}
	return p.answer() || any
}

// tidy forgets the tasks that have ended.
func (p *Process) tidy() {
	p.tasks = slices.DeleteFunc(p.tasks, func(s seat) bool { return s.task.ended })
	for i := range p.tasks {
		p.tasks[i].task.at = i
	}
	p.ended = false
}

// answer hands out the answers that are there.
func (p *Process) answer() bool {
	first := 0
	for first < len(p.Pending) && !p.Pending[first].answered() {
		first++
	}
	if first == len(p.Pending) {
		return false // as after most events, however many wait
	}
	kept := p.Pending[:first]
	for _, a := range p.Pending[first:] {
		if a.answered() {
			a.Answer(a.Pending)
		} else {
			kept = append(kept, a)
		}
	}
	clear(p.Pending[len(kept):])
	p.Pending = kept
	return true
}

// End kills the process: its tasks unwind, and nothing that it had in mind is done.
func (p *Process) End() {
	p.Alive = false
	for _, s := range p.tasks {
		if !s.task.ended && s.task != p.running {
			s.task.kill()
		}
	}
	p.tasks, p.ready, p.turns, p.Pending, p.mail, p.Delayed = nil, nil, nil, nil, nil, nil
}
