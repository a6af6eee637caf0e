package actors

import (
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/troupe-mq/troupe/storage/panics"
)

// batch holds the queued user messages that a mailbox delivers to its actor in one call.
type batch struct{ messages []any }

// maxIdleQueueCapacity is the maximum capacity, in messages, of a queue buffer that is retained for
// reuse.
const maxIdleQueueCapacity = 256

// batchesPerYield is the number of consecutive batches after which a busy mailbox yields the CPU.
const batchesPerYield = 8

// mailbox is a protoactor mailbox that delivers all queued messages as one batch. An active mailbox runs on its own
// goroutine, provided by its runner; an idle mailbox has none (ADR 2). System messages have
// priority. A PoisonPill is delivered separately, after the messages that precede it.
//
// Delivering everything at once lets an actor pay its fixed costs once per batch. A replica, for
// example, proposes all queued Produce requests together. No timer is involved: a lone message is
// not held back, and batches grow by themselves when the actor falls behind.
//
// The queue has no limit, so a send never waits for the actor. The group commit writer's callbacks,
// which must not block, rely on this. Load is limited where it enters the node instead, for example
// by the request budget of the Kafka server.
type mailbox struct {
	mu     sync.Mutex
	user   []any
	spare  []any // empty buffer that is swapped with user for each batch
	system []any

	scheduled atomic.Bool
	suspended bool   // written only by the mailbox goroutine
	current   batch  // batch being delivered
	closed    bool   // the actor has stopped; guarded by mu
	runFunc   func() // m.run, bound once to avoid allocations
	invoker   actor.MessageInvoker
	dispatch  actor.Dispatcher
	fatal     func(error)
}

var _ actor.Mailbox = (*mailbox)(nil)

// PostUserMessage implements actor.Mailbox.
func (m *mailbox) PostUserMessage(message any) {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		// The sender may hold a lock that the response needs.
		panics.Go("mailbox", m.fatal, func() { NotifyUndelivered(message) })
		return
	}

	m.user = append(m.user, message)
	m.mu.Unlock()
	m.schedule()
}

// close rejects all further user messages and notifies queued requests that they will not be
// delivered.
func (m *mailbox) close() {
	m.mu.Lock()
	undelivered := m.user
	m.user = nil
	m.closed = true
	m.mu.Unlock()

	NotifyUndelivered(undelivered...)
}

// PostSystemMessage implements actor.Mailbox.
func (m *mailbox) PostSystemMessage(message any) {
	m.mu.Lock()
	m.system = append(m.system, message)
	m.mu.Unlock()
	m.schedule()
}

// RegisterHandlers implements actor.Mailbox.
func (m *mailbox) RegisterHandlers(invoker actor.MessageInvoker, dispatch actor.Dispatcher) {
	m.invoker = invoker
	m.dispatch = dispatch
	m.runFunc = m.run
}

// Start implements actor.Mailbox.
func (m *mailbox) Start() {}

// UserMessageCount implements actor.Mailbox.
func (m *mailbox) UserMessageCount() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.user)
}

func (m *mailbox) schedule() {
	if m.scheduled.CompareAndSwap(false, true) {
		m.dispatch.Schedule(m.runFunc)
	}
}

// run is one activation. It processes batches until the mailbox is empty. A message that arrives
// after the final check finds scheduled false and schedules the next activation.
func (m *mailbox) run() {
	for {
		for batches := 1; m.processNext(); batches++ {
			if batches%batchesPerYield == 0 {
				// Without this, network and disk goroutines would wait for Go's preemption, which
				// takes 10 ms.
				runtime.Gosched()
			}
		}

		m.scheduled.Store(false)
		// A sender that found scheduled still true did not schedule an activation, so check again.
		if !m.hasPending() {
			return
		}
		if !m.scheduled.CompareAndSwap(false, true) {
			return // a sender has already scheduled the next activation
		}
	}
}

func (m *mailbox) hasPending() bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	hasUserMessages := len(m.user) > 0 && !m.suspended
	return len(m.system) > 0 || hasUserMessages
}

// processNext delivers one system message or all queued user messages. It returns false if nothing
// was deliverable.
func (m *mailbox) processNext() bool {
	m.mu.Lock()
	if len(m.system) > 0 {
		message := m.system[0]
		m.system = m.system[1:]
		m.mu.Unlock()
		m.invokeSupervised(message, func() { m.invokeSystem(message) })
		return true
	}

	if len(m.user) == 0 || m.suspended {
		m.mu.Unlock()
		return false
	}

	messages := m.user
	m.user = m.spare
	m.spare = nil
	m.mu.Unlock()

	m.invokeUser(messages)
	m.recycleBuffer(messages)
	return true
}

// recycleBuffer retains a processed buffer for the next batch, unless it has grown beyond
// maxIdleQueueCapacity.
func (m *mailbox) recycleBuffer(messages []any) {
	clear(messages)
	if cap(messages) > maxIdleQueueCapacity {
		messages = nil
	}

	m.mu.Lock()
	m.spare = messages[:0]
	m.mu.Unlock()
}

func (m *mailbox) invokeSystem(message any) {
	switch message.(type) {
	case *actor.SuspendMailbox:
		m.setSuspended(true)
	case *actor.ResumeMailbox:
		m.setSuspended(false)
	default:
		m.invoker.InvokeSystemMessage(message)
	}
}

func (m *mailbox) setSuspended(on bool) {
	m.mu.Lock()
	m.suspended = on
	m.mu.Unlock()
}

// invokeUser delivers messages in batches, split at each message that protoactor must handle
// itself.
func (m *mailbox) invokeUser(messages []any) {
	for len(messages) > 0 {
		n := batchablePrefixLen(messages)
		if n > 0 {
			m.current.messages = messages[:n]
			m.invokeSupervised(nil, func() { m.invoker.InvokeUserMessage(&m.current) })
			m.current.messages = nil
			messages = messages[n:]
			continue
		}

		message := messages[0]
		m.invokeSupervised(message, func() { m.invoker.InvokeUserMessage(message) })
		messages = messages[1:]
	}
}

// batchablePrefixLen returns the number of leading messages that need no special handling by
// protoactor.
func batchablePrefixLen(messages []any) int {
	for i, m := range messages {
		switch m.(type) {
		case *actor.PoisonPill, *actor.MessageEnvelope, actor.AutoReceiveMessage:
			return i
		}
	}
	return len(messages)
}

// invokeSupervised calls f and escalates any panic to the actor's supervisor.
func (m *mailbox) invokeSupervised(message any, f func()) {
	defer func() {
		if r := recover(); r != nil {
			m.invoker.EscalateFailure(r, message)
		}
	}()
	f()
}
