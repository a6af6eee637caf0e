package transport

import (
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/panics"
)

// delayQueue simulates one-way latency between two nodes.
type delayQueue struct {
	latency  time.Duration
	inFlight []func() // in send order
}

// Delay adds latency d to messages from one node to another, preserving order. Zero removes the
// delay.
func (n *Network) Delay(from, to metadata.NodeID, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()

	w := route{from: from, to: to}
	queue := n.delays[w]
	if queue == nil {
		queue = &delayQueue{}
		n.delays[w] = queue
	}
	queue.latency = d
}

// deliverLocked schedules f on l after the configured delay. The caller must hold n.mu.
func (n *Network) deliverLocked(w route, target *memoryTransport, f func()) {
	d := n.delays[w]
	if d == nil || (d.latency == 0 && len(d.inFlight) == 0) {
		target.enqueueLocked(f)
		return
	}

	d.inFlight = append(d.inFlight, f)
	// Timers can fire out of order, so each delivers the oldest message.
	time.AfterFunc(d.latency, panics.Guard(componentName, target.fatal, func() {
		n.mu.Lock()
		defer n.mu.Unlock()

		next := d.inFlight[0]
		d.inFlight = d.inFlight[1:]
		if n.nodes[w.to] == target && !n.cuts[w] {
			target.enqueueLocked(next)
		}
	}))
}
