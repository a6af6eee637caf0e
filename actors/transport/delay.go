package transport

import (
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// delay is how long messages are on their way between two nodes, and those that are.
type delay struct {
	each    time.Duration
	between []func() // in the order in which they were sent
}

// Delay has whatever a node sends to another arrive so much later, in order. 0 ends that.
func (n *Network) Delay(from, to metadata.NodeID, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w := n.slow[way{from, to}]
	if w == nil {
		w = &delay{}
		n.slow[way{from, to}] = w
	}
	w.each = d
}

// after has a node do something once it has come its way. The caller holds mu.
func (n *Network) after(w way, l *local, f func()) {
	d := n.slow[w]
	if d == nil || d.each == 0 && len(d.between) == 0 {
		l.post(f)
		return
	}
	d.between = append(d.between, f)
	// Each timer delivers the oldest message, whoever's the timer is: timers may overtake each other,
	// messages may not.
	time.AfterFunc(d.each, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		next := d.between[0]
		d.between = d.between[1:]
		if n.nodes[w.to] == l && !n.cuts[w] {
			l.post(next)
		}
	})
}
