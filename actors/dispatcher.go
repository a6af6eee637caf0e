package actors

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// slotLease is the maximum time for which a running mailbox can keep a waiting mailbox from starting.
const slotLease = 5 * time.Millisecond

// dispatcher paces the start of mailboxes during bursts (ADR 2).
//
// A node failure activates thousands of mailboxes together. If all became runnable, the transport and disk goroutines
// would wait behind them, and peers would time out. A mailbox therefore needs a slot to start. While mailboxes wait,
// all slots are revoked and reissued once per slotLease, so a blocked mailbox retains its goroutine but not its slot.
//
// A fixed pool of workers would also limit the runnable mailboxes, but a replica can block on a
// store read. As few as 16 such replicas would then stall every actor, including the metadata
// replica.
type dispatcher struct {
	slots int

	mu          sync.Mutex
	free        int          // unused slots; zero if a mailbox is waiting
	epoch       uint64       // number of revocations; a slot is valid only in the epoch that issued it
	waiting     []activation // in activation order
	urgent      []activation // like waiting, but served first
	timerActive atomic.Bool  // revokeSlots is scheduled; true if a mailbox is waiting; written with mu held
}

// activation is one run of a mailbox, which lasts until the mailbox is empty.
type activation struct {
	runner *runner
	run    func()
	since  time.Time // start of the wait for a slot
	epoch  uint64    // epoch that issued the slot
	turn   int       // number of activations that used the slot immediately before this one
}

// newDispatcher allows several slots per CPU, because mailboxes also wait briefly for locks and reads.
func newDispatcher() *dispatcher {
	slots := max(16, 4*runtime.GOMAXPROCS(0))
	return &dispatcher{slots: slots, free: slots}
}

// schedule starts a as soon as it has a slot. It does not block.
func (d *dispatcher) schedule(a activation, isUrgent bool) {
	d.mu.Lock()
	if d.free > 0 {
		d.free--
		a.epoch = d.epoch
		d.mu.Unlock()
		d.start(a)
		return
	}

	a.since = time.Now()
	if isUrgent {
		d.urgent = append(d.urgent, a)
	} else {
		d.waiting = append(d.waiting, a)
	}

	if !d.timerActive.Swap(true) {
		time.AfterFunc(slotLease, d.revokeSlots)
	}
	d.mu.Unlock()
}

// start runs a on the goroutine of its mailbox, or on a temporary goroutine if the mailbox is not
// active.
func (d *dispatcher) start(a activation) {
	if !a.runner.handOff(a) {
		go d.runTemporary(a)
	}
}

// runTemporary runs a, and then the mailboxes that take over its slot, until one has its own
// goroutine.
func (d *dispatcher) runTemporary(a activation) {
	next, ok := d.run(a)
	for ok && !next.runner.handOff(next) {
		next, ok = d.run(next)
	}
}

// run processes a mailbox until it is empty. It returns the activation that takes over the slot, or
// false if there is no valid slot or no mailbox is waiting.
func (d *dispatcher) run(a activation) (next activation, ok bool) {
	if (a.turn+1)%batchesPerYield == 0 {
		runtime.Gosched() // Goroutines that wake each other share one time slice.
	}
	a.run()

	// A priority mailbox started without a slot, so it has none to pass on.
	if a.runner.hasPriority {
		return next, false
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case a.epoch != d.epoch: // the slot was revoked during the run
		return next, false
	case !d.hasWaitingLocked():
		d.free++
		return next, false
	}

	next = d.dequeueLocked()
	next.turn = a.turn + 1
	return next, true
}

// revokeSlots reissues all slots, and repeats while mailboxes are waiting.
func (d *dispatcher) revokeSlots() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.epoch++
	d.free = d.slots
	for d.free > 0 && d.hasWaitingLocked() {
		d.start(d.dequeueLocked())
		d.free--
	}

	d.timerActive.Store(d.hasWaitingLocked())
	if d.hasWaitingLocked() {
		time.AfterFunc(slotLease, d.revokeSlots)
	}
}

func (d *dispatcher) hasWaitingLocked() bool { return len(d.waiting)+len(d.urgent) > 0 }

func (d *dispatcher) dequeueLocked() activation {
	queue := &d.waiting
	if len(d.urgent) > 0 {
		queue = &d.urgent
	}

	a := (*queue)[0]

	a.epoch = d.epoch
	(*queue)[0] = activation{}
	*queue = (*queue)[1:]
	return a
}

// delay returns the time for which the oldest waiting mailbox has waited, or 0 if no mailbox is waiting.
func (d *dispatcher) delay() time.Duration {
	if !d.timerActive.Load() {
		return 0
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.waiting) == 0 {
		return 0
	}
	return time.Since(d.waiting[0].since)
}
