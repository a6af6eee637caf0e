package world

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node"
)

// mailbox holds an actor and its queued messages.
type mailbox struct {
	process       *Process
	name          string
	actor         actors.Actor
	queue         []any
	spare         []any
	scheduled     bool // a batch is pending
	stopped       bool
	stopCallbacks []func()
	observed      observedReplica
}

// simHost runs the actors of a simulated process.
type simHost struct{ p *Process }

var _ node.Host = simHost{}

// Spawn implements actors.Host.
func (h simHost) Spawn(name string, a actors.Actor) (actors.Address, error) {
	if h.p.mailboxes[name] != nil {
		return nil, fmt.Errorf("sim: actor %s already exists", name)
	}
	m := &mailbox{process: h.p, name: name, actor: a}
	h.p.mailboxes[name] = m
	return m, nil
}

// Shutdown implements node.Host.
func (h simHost) Shutdown() {}

// Send implements actors.Address. Delivery is occasionally delayed so that larger batches
// accumulate.
func (m *mailbox) Send(message any) {
	if m.stopped {
		if request, ok := message.(actors.Request); ok {
			m.process.After(0, request.OnUndelivered)
		}
		return
	}

	m.queue = append(m.queue, message)
	m.schedule()
}

func (m *mailbox) schedule() {
	if m.scheduled {
		return
	}
	m.scheduled = true

	w := m.process.world
	if w.BatchCost > 0 && m.process.Machine != nil {
		m.process.busyUntil = max(m.process.busyUntil, w.Now).Plus(w.BatchCost)
		m.process.After(time.Duration(m.process.busyUntil-w.Now), func() {
			m.process.readyMailboxes = append(m.process.readyMailboxes, m)
		})
		return
	}

	if w.OneIn(8) {
		m.process.After(w.RandDuration(300*time.Microsecond), func() {
			m.process.readyMailboxes = append(m.process.readyMailboxes, m)
		})
		return
	}

	m.process.readyMailboxes = append(m.process.readyMailboxes, m)
}

// Stop implements actors.Address.
func (m *mailbox) Stop(done func()) {
	m.stopCallbacks = append(m.stopCallbacks, done)
	m.schedule()
}

// processBatch delivers the queued messages, then handles any stop request.
func (m *mailbox) processBatch() {
	m.scheduled = false
	if m.stopped {
		return
	}

	if batch := m.queue; len(batch) > 0 {
		m.queue = m.spare[:0]
		m.actor.HandleBatch(batch)
		clear(batch)
		m.spare = batch
		m.process.world.checkAfterBatch(m)
	}

	if len(m.stopCallbacks) == 0 {
		return
	}

	m.stopped = true
	m.actor.Stopped()
	delete(m.process.mailboxes, m.name)

	undelivered := m.queue
	m.queue = nil
	actors.NotifyUndelivered(undelivered...)
	for _, done := range m.stopCallbacks {
		m.process.After(0, done)
	}
}

// MailboxDelay implements node.Host.
func (h simHost) MailboxDelay() time.Duration {
	return max(0, time.Duration(h.p.busyUntil-h.p.world.Now))
}
