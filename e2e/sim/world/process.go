package world

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Process is one run of a node, or the shared process of all clients. It owns tasks, actors and
// pending requests.
type Process struct {
	world   *World
	Machine *Machine // nil for the client process
	Alive   bool

	tasks            []taskSlot
	hasFinishedTasks bool    // tasks needs compaction
	ready            []*task // runnable in the current event
	running          *task
	readyMailboxes   []*mailbox       // to be processed in the current event
	busyUntil        Instant          // see World.BatchCost
	Pending          []PendingRequest // requests awaiting a response

	Node      *node.Node
	image     *metadata.Image // last image checked
	transport *simTransport
	writer    *simWriter
	Handler   server.Handler // handles Kafka requests
	Serving   bool           // accepts client connections
	mailboxes map[string]*mailbox
	Paused    bool    // simulates SIGSTOP
	Delayed   []Event // events that became due while paused
}

// taskSlot holds a task and the channels it is blocked on, if any. Slots are contiguous because all
// are scanned after every event.
type taskSlot struct {
	waitSet
	task *task
}

// PendingRequest is a client request awaiting a response.
type PendingRequest struct {
	Pending    *server.Pending
	Request    kmsg.Request
	Since      Instant
	OnResponse func(*server.Pending)
}

func (r *PendingRequest) isComplete() bool {
	select {
	case <-r.Pending.Ready():
		return true
	default:
		return false
	}
}

func newProcess(w *World, m *Machine) *Process {
	return &Process{world: w, Machine: m, Alive: true, mailboxes: make(map[string]*mailbox)}
}

// Name returns the process name used in traces.
func (p *Process) Name() string {
	if p.Machine == nil {
		return "clients"
	}
	if p.world.Name != "" {
		return p.world.Name + "/" + p.Machine.Name()
	}
	return p.Machine.Name()
}

// After schedules f in this process after d.
func (p *Process) After(d time.Duration, f func()) {
	p.world.Events.Add(Event{At: p.world.Now.Plus(d), Process: p, Do: f})
}

// wake marks t runnable and sets the result of its Wait call.
func (p *Process) wake(t *task, got int) {
	t.parked = false
	t.waitResult = got
	p.tasks[t.index].waitSet = waitSet{}
	p.ready = append(p.ready, t)
}

// runUntilIdle runs tasks, processes mailboxes and delivers responses until nothing is runnable.
func (p *Process) runUntilIdle() {
	for p.Alive {
		switch {
		case len(p.ready) > 0:
			t := p.ready[0]
			p.ready = p.ready[1:]
			t.run()
		case len(p.readyMailboxes) > 0:
			m := p.readyMailboxes[0]
			p.readyMailboxes = p.readyMailboxes[1:]
			m.processBatch()
		default:
			if progressed := p.poll(); !progressed {
				return
			}
		}
	}
}

// poll wakes tasks with ready channels and delivers responses. It reports whether it made progress.
func (p *Process) poll() bool {
	if p.hasFinishedTasks {
		p.removeFinishedTasks()
	}

	woke := false
	var empty <-chan struct{}
	for i := range p.tasks {
		if got := p.tasks[i].poll(&empty); got >= 0 {
			p.wake(p.tasks[i].task, got)
			woke = true
		}
	}

	return p.deliverResponses() || woke
}

// removeFinishedTasks compacts the task list.
func (p *Process) removeFinishedTasks() {
	p.tasks = slices.DeleteFunc(p.tasks, func(s taskSlot) bool { return s.task.ended })
	for i := range p.tasks {
		p.tasks[i].task.index = i
	}
	p.hasFinishedTasks = false
}

// deliverResponses invokes the callbacks of completed requests and reports whether any existed.
func (p *Process) deliverResponses() bool {
	first := 0
	for first < len(p.Pending) && !p.Pending[first].isComplete() {
		first++
	}
	if first == len(p.Pending) {
		return false // common case
	}

	remaining := p.Pending[:first]
	for _, a := range p.Pending[first:] {
		if a.isComplete() {
			a.OnResponse(a.Pending)
		} else {
			remaining = append(remaining, a)
		}
	}

	clear(p.Pending[len(remaining):])
	p.Pending = remaining
	return true
}

// Kill unwinds the process's tasks and discards its pending work.
func (p *Process) Kill() {
	p.Alive = false
	for _, s := range p.tasks {
		if !s.task.ended && s.task != p.running {
			s.task.kill()
		}
	}

	p.tasks = nil
	p.ready = nil
	p.readyMailboxes = nil
	p.Pending = nil
	p.mailboxes = nil
	p.Delayed = nil
}
