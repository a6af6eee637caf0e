package world

import (
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// route is one direction between two machines.
type route struct{ from, to metadata.NodeID }

// Noise configures an unreliable network: probabilities per thousand messages, and the maximum
// additional delay.
type Noise struct {
	Loss, Repeat, Reorder int
	Delay                 time.Duration
}

// network is the state of the simulated network.
type network struct {
	Blocked map[route]int // number of active faults blocking each route
	Noise   []Noise       // from active faults
	// BulkBlocked, if set, selects the routes that lose all appends and snapshots, as if a firewall
	// blocked the bulk port.
	BulkBlocked func(from, to metadata.NodeID) bool
	Latency     time.Duration // added to every message
	// BytesPerSecond is the bandwidth of each bulk connection; 0 is unlimited. Control traffic is
	// small and has its own connection, so it does not queue.
	BytesPerSecond int64
	lastDelivery   map[stream]Instant
	traffic        map[route]*Traffic
}

// stream is one direction of a connection, with ordered delivery.
type stream struct {
	route
	bulk bool
}

func newNetwork() *network {
	return &network{
		Blocked:      make(map[route]int),
		lastDelivery: make(map[stream]Instant),
		traffic:      make(map[route]*Traffic),
	}
}

// isOpen reports whether no fault blocks the route.
func (n *network) isOpen(from, to metadata.NodeID) bool {
	return n.Blocked[route{from: from, to: to}] == 0
}

// AdjustBlockCount adds (delta 1) or removes (delta -1) a fault that blocks a route.
func (w *World) AdjustBlockCount(from, to metadata.NodeID, delta int) {
	r := route{from: from, to: to}
	w.Network.Blocked[r] += delta
	if w.Network.Blocked[r] == 0 {
		delete(w.Network.Blocked, r) // lookups in an empty map are faster
	}
}

// Network timing parameters.
const (
	MinLatency = 60 * time.Microsecond
	MaxJitter  = 400 * time.Microsecond
	// maxConnectDelay bounds the time between connection attempts.
	maxConnectDelay = 150 * time.Millisecond
	MaxResetDelay   = 10 * time.Millisecond // maximum time to detect a process exit
)

// sendPacket schedules deliver on the destination process, subject to loss, duplication, delay and
// reordering.
func (w *World) sendPacket(from, to *Process, bulk bool, deliver func()) {
	link := stream{route: route{from: from.Machine.ID, to: to.Machine.ID}, bulk: bulk}
	if !w.Network.isOpen(link.from, link.to) {
		w.Tracef(from, "dropped message to n%d", link.to)
		return
	}

	copies := 1
	delay := w.Network.Latency + MinLatency + w.RandDuration(MaxJitter)
	ordered := true
	for _, n := range w.Network.Noise {
		switch {
		case w.Permille(n.Loss):
			return
		case w.Permille(n.Repeat):
			copies++
		case w.Permille(n.Reorder):
			ordered = false
		}
		delay += w.RandDuration(n.Delay)
	}

	for range copies {
		at := w.Now.Plus(delay)
		if ordered {
			at = max(at, w.Network.lastDelivery[link]+1)
			w.Network.lastDelivery[link] = at
		} else {
			at = at.Plus(w.RandDuration(5 * time.Millisecond))
		}

		// A packet is also lost if, on arrival, its route is blocked or its sender has exited.
		w.Events.Add(Event{At: at, Process: to, Do: func() {
			if w.Network.isOpen(link.from, link.to) && from.Machine.Process == from {
				deliver()
			}
		}})
	}
}

// closeConnectionsTo delivers the TCP resets of a process that has exited.
func (w *World) closeConnectionsTo(n metadata.NodeID) {
	for _, m := range w.RunningMachines() {
		if t := m.Process.transport; t != nil {
			m.Process.After(w.RandDuration(MaxResetDelay), func() { t.setPeerState(n, false) })
		}
	}
}

// ResetConnections closes a node's peer connections, which fails their pending RPCs. Reachable
// peers then reconnect.
func (w *World) ResetConnections(n metadata.NodeID) {
	for _, other := range w.NodeIDs {
		for _, r := range []route{{from: n, to: other}, {from: other, to: n}} {
			if p := w.Machines[r.from].Process; other != n && p != nil && p.transport != nil {
				p.After(0, func() { p.transport.setPeerState(r.to, false) })
			}
		}
	}
}

// Reachable reports whether both machines are running and can communicate in both directions.
func (w *World) Reachable(a, b metadata.NodeID) bool {
	up := func(n metadata.NodeID) bool {
		p := w.Machines[n].Process
		return p != nil && !p.Paused && p.transport != nil && p.transport.receiver != nil
	}
	return up(a) && up(b) && w.Network.isOpen(a, b) && w.Network.isOpen(b, a)
}
