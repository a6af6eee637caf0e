package actors

import (
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

const (
	// A mailbox is active after activeAfter activations without a pause of maxPause. Periodic
	// maintenance of an idle replica takes fewer, so it does not leave a stack behind for each of
	// thousands of replicas.
	activeAfter = 16
	maxPause    = time.Second
	// releaseInterval is the interval at which an active mailbox is checked for inactivity.
	releaseInterval = 2 * time.Second
	// retainedStackBytes is the stack size that an active mailbox keeps between activations.
	retainedStackBytes = 16 << 10
)

// runner is the actor.Dispatcher of one mailbox. It owns the long-lived goroutine of an active
// mailbox, which avoids growing a new stack for each activation (ADR 2).
//
// Neither simpler rule works. With a new goroutine for each activation, stack growth took 23% of
// the CPU time for small requests. With a permanent goroutine, each of thousands of idle replicas
// would retain a stack that the garbage collector must scan. A mailbox therefore uses temporary
// goroutines until it proves to be active, and gives up its own after a few seconds without
// messages.
type runner struct {
	dispatcher  *dispatcher
	hasPriority bool   // the mailbox needs no slot
	urgent      Urgent // may be nil

	mu sync.Mutex
	// wake is nil unless the mailbox is active. A send never blocks, because a mailbox is not
	// scheduled again before its previous activation has started.
	wake        chan activation
	timer       *time.Timer // calls releaseIfInactive; nil unless the mailbox is active
	activations int         // since the last check if the mailbox is active, and otherwise since the last pause
	last        time.Time   // last activation before the mailbox became active
	stopped     bool
}

var _ actor.Dispatcher = (*runner)(nil)

// Throughput implements actor.Dispatcher.
func (r *runner) Throughput() int { return batchesPerYield }

// Schedule implements actor.Dispatcher. It does not block.
func (r *runner) Schedule(runMailbox func()) {
	a := activation{runner: r, run: runMailbox}
	if r.hasPriority {
		r.dispatcher.start(a)
		return
	}

	r.dispatcher.schedule(a, r.urgent != nil && r.urgent.IsUrgent())
}

// handOff passes a to the mailbox's own goroutine. It returns false if the mailbox is not active.
func (r *runner) handOff(a activation) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.activations++
	if r.wake == nil {
		now := time.Now()
		if now.Sub(r.last) > maxPause {
			r.activations = 1
		}
		r.last = now

		if r.stopped || r.activations < activeAfter {
			return false
		}

		r.wake = make(chan activation, 1)
		r.timer = time.AfterFunc(releaseInterval, r.releaseIfInactive)
		go r.serve(r.wake)
	}

	r.wake <- a
	return true
}

// serve is the goroutine of an active mailbox. It never runs another mailbox, which could block it.
func (r *runner) serve(wake <-chan activation) {
	for a, ok := awaitActivation(wake); ok; a, ok = awaitActivation(wake) {
		if next, ok := r.dispatcher.run(a); ok {
			r.dispatcher.start(next)
		}
	}
}

// awaitActivation receives from wake in a large frame. Each garbage collection halves the stacks of
// which less than a quarter is in use, and the next activation would have to grow the stack again.
//
//go:noinline
func awaitActivation(wake <-chan activation) (activation, bool) {
	var padding [retainedStackBytes / 4]byte
	a, ok := <-wake
	keepOnStack(padding[:])
	return a, ok
}

// keepOnStack prevents the compiler from removing a local array.
//
//go:noinline
func keepOnStack([]byte) {}

// releaseIfInactive ends the goroutine if the mailbox was not activated since the previous check.
func (r *runner) releaseIfInactive() {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.wake == nil || r.activations == 0 {
		r.releaseLocked()
		return
	}

	r.activations = 0
	r.timer.Reset(releaseInterval)
}

// stop ends the goroutine permanently.
func (r *runner) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	r.releaseLocked()
}

// releaseLocked lets the goroutine exit after the activations that it has already been given.
func (r *runner) releaseLocked() {
	if r.wake != nil {
		r.timer.Stop()
		close(r.wake)
		r.wake = nil
		r.timer = nil
	}
}
