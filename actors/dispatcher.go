package actors

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// slotLease is the maximum time for which a running mailbox can keep a waiting mailbox from starting.
const slotLease = 5 * time.Millisecond

// dispatcher gives each running mailbox its own goroutine, and paces their start during bursts (ADR 2).
//
// A node failure activates thousands of mailboxes together. If all became runnable, the transport and disk goroutines
// would wait behind them, and peers would time out. A mailbox therefore needs a slot to start. While mailboxes wait,
// all slots are revoked and reissued once per slotLease, so a blocked mailbox retains its goroutine but not its slot.
type dispatcher struct {
	slots int

	mu          sync.Mutex
	free        int          // unused slots; zero if a mailbox is waiting
	epoch       uint64       // number of revocations; a slot is valid only in the epoch that issued it
	waiting     []activation // in activation order
	urgent      []activation // like waiting, but served first
	timerActive atomic.Bool  // revokeSlots is scheduled; true if a mailbox is waiting; written with mu held
}

// activation is a mailbox that waits for a slot.
type activation struct {
	run   func()
	since time.Time
}

var _ actor.Dispatcher = (*dispatcher)(nil)

// newDispatcher allows several slots per CPU, because mailboxes also wait briefly for locks and reads.
func newDispatcher() *dispatcher {
	slots := max(16, 4*runtime.GOMAXPROCS(0))
	return &dispatcher{slots: slots, free: slots}
}

// Throughput implements actor.Dispatcher.
func (d *dispatcher) Throughput() int { return batchesPerYield }

// Schedule implements actor.Dispatcher. It does not block.
func (d *dispatcher) Schedule(runMailbox func()) { d.schedule(runMailbox, &d.waiting) }

// urgentDispatcher selects the queue for each activation of an Urgent actor.
type urgentDispatcher struct {
	*dispatcher
	actor Urgent
}

// Schedule implements actor.Dispatcher.
func (d urgentDispatcher) Schedule(runMailbox func()) {
	if d.actor.IsUrgent() {
		d.schedule(runMailbox, &d.urgent)
	} else {
		d.schedule(runMailbox, &d.waiting)
	}
}

func (d *dispatcher) schedule(runMailbox func(), queue *[]activation) {
	d.mu.Lock()
	if d.free > 0 {
		d.free--
		epoch := d.epoch
		d.mu.Unlock()
		go d.run(runMailbox, epoch)
		return
	}
	*queue = append(*queue, activation{runMailbox, time.Now()})
	if !d.timerActive.Swap(true) {
		time.AfterFunc(slotLease, d.revokeSlots)
	}
	d.mu.Unlock()
}

// run processes a mailbox until it is empty. The slot and the goroutine then pass to the next waiting mailbox.
func (d *dispatcher) run(runMailbox func(), epoch uint64) {
	for count := 1; runMailbox != nil; count++ {
		if count%batchesPerYield == 0 {
			runtime.Gosched()
		}
		runMailbox()
		runMailbox = d.releaseSlot(epoch)
	}
}

// releaseSlot returns the mailbox that takes over a slot, or nil if the slot was revoked or no mailbox is waiting.
func (d *dispatcher) releaseSlot(epoch uint64) func() {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case epoch != d.epoch:
		return nil
	case !d.hasWaitingLocked():
		d.free++
		return nil
	}
	return d.dequeueLocked()
}

// revokeSlots reissues all slots, and repeats while mailboxes are waiting.
func (d *dispatcher) revokeSlots() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.epoch++
	for d.free = d.slots; d.free > 0 && d.hasWaitingLocked(); d.free-- {
		go d.run(d.dequeueLocked(), d.epoch)
	}
	d.timerActive.Store(d.hasWaitingLocked())
	if d.hasWaitingLocked() {
		time.AfterFunc(slotLease, d.revokeSlots)
	}
}

func (d *dispatcher) hasWaitingLocked() bool { return len(d.waiting)+len(d.urgent) > 0 }

func (d *dispatcher) dequeueLocked() func() {
	queue := &d.waiting
	if len(d.urgent) > 0 {
		queue = &d.urgent
	}
	runMailbox := (*queue)[0].run
	(*queue)[0] = activation{}
	*queue = (*queue)[1:]
	return runMailbox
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
