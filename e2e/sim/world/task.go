package world

import (
	"context"
	"time"

	"github.com/troupe-mq/troupe/actors"
)

// task simulates a goroutine as a coroutine that runs until it blocks. The simulator runs one task
// at a time in a deterministic order.
type task struct {
	process *Process
	*coroutine

	index      int    // position in Process.tasks
	waitCount  uint64 // identifies the current wait, to ignore stale timeouts
	waitResult int    // index of the ready channel, or -1 on timeout
	ended      bool
	parked     bool
}

// waitSet holds the channels that a task is blocked on.
type waitSet [4]<-chan struct{}

// killed is the panic value that unwinds the tasks of a killed process.
type killed struct{}

// Runtime is the actors.Runtime of a process.
type Runtime struct{ Process *Process }

var _ actors.Runtime = Runtime{}

// Now implements actors.Runtime. Clock skew affects the wall clock but not the monotonic reading.
func (r Runtime) Now() time.Time {
	now := r.Process.world.Now
	if r.Process.Machine == nil {
		return now.Time()
	}
	return timeWithMonotonic(now.Time().Add(r.Process.Machine.Skew), time.Duration(now))
}

// Go implements actors.Runtime.
func (r Runtime) Go(f func()) {
	if !r.Process.Alive {
		return
	}

	t := &task{process: r.Process, index: len(r.Process.tasks), coroutine: r.Process.world.coroutines.acquire(f)}
	r.Process.tasks = append(r.Process.tasks, taskSlot{task: t})
	r.Process.ready = append(r.Process.ready, t)
}

// After implements actors.Runtime.
func (r Runtime) After(d time.Duration, f func()) actors.Timer {
	t := &timer{}
	r.Process.world.Events.Add(Event{At: r.Process.world.Now.Plus(d), Process: r.Process, Do: f, stop: t})
	return t
}

// Timeout implements actors.Runtime.
func (r Runtime) Timeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	end := r.After(d, cancel)
	return ctx, func() {
		end.Stop()
		cancel()
	}
}

// Wait implements actors.Runtime.
func (r Runtime) Wait(d time.Duration, all ...<-chan struct{}) int {
	t := r.Process.running
	if t == nil && !r.Process.Alive { // A deferred function waits while Process.Kill unwinds its task.
		panic(killed{})
	}
	if t == nil {
		panic("sim: Wait called outside a task started by Runtime.Go")
	}

	var channels waitSet
	copy(channels[:], all)
	if got := channels.poll(new(<-chan struct{})); got >= 0 || d == 0 {
		return got
	}

	t.waitCount++
	if d > 0 {
		round := t.waitCount
		r.Process.After(d, func() {
			if t.parked && t.waitCount == round {
				r.Process.wake(t, -1)
			}
		})
	}

	t.parked = true
	if r.Process.Alive {
		r.Process.tasks[t.index].waitSet = channels
	}

	// The task blocks here. If yield returns false, the process was killed, and the panic unwinds
	// the task's stack.
	if !t.yield(struct{}{}) {
		panic(killed{})
	}
	return t.waitResult
}

// poll returns the index of the first ready channel, or -1. It caches the last unready channel in
// empty and skips it, because most tasks also wait on the same shutdown channel.
func (s *waitSet) poll(empty *<-chan struct{}) int {
	for i, c := range s {
		if c == nil || c == *empty {
			continue
		}
		select {
		case <-c:
			return i
		default:
			*empty = c
		}
	}
	return -1
}

// run resumes the task until it blocks or finishes.
func (t *task) run() {
	t.parked = false
	before := t.process.running
	t.process.running = t
	_, more := t.resume()
	t.process.running = before

	if t.do == nil {
		t.process.world.coroutines.release(t.coroutine)
	}
	t.ended = !more || t.do == nil
	t.process.hasFinishedTasks = t.process.hasFinishedTasks || t.ended
}
