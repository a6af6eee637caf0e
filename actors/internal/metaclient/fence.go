package metaclient

import "time"

const (
	// checkInterval is the time between checks while the node lags or has no metadata leader.
	// Otherwise the node checks once in idleIntervals, so that an idle cluster rarely wakes.
	checkInterval = time.Second
	idleIntervals = 5

	// A node is fenced when this many checks find the same committed entry missing. Counting checks
	// instead of time excludes process pauses and quorum loss. A node that is connected to the
	// metadata leader may only be overloaded, so its limit is higher.
	maxFailedChecks       = 30
	maxDisconnectedChecks = 10
)

// Monitor fences the node while its metadata is stale. It returns when the node stops.
func (cl *Client) Monitor() {
	var d staleDetector
	ticks := 0
	cl.node.Every(checkInterval, func(time.Time) {
		if ticks++; ticks%idleIntervals != 0 && d.missing == 0 && cl.node.MetaLeader() >= 0 {
			return
		}
		committed, _ := cl.readIndex() // 0 if the quorum is unreachable
		applied := cl.node.Image().Index
		d.observe(applied, committed, cl.node.MetaLeader() >= 0)
		if d.stale() == cl.node.Fenced() {
			return
		}
		cl.node.SetFenced(d.stale())
		if d.stale() {
			cl.node.Log.Error("node fenced because its metadata is stale: rejecting clients and transferring leadership",
				"applied", applied, "committed", committed, "event", "node.fenced")
		} else {
			cl.node.Log.Info("node unfenced because its metadata is current: serving clients", "applied", applied,
				"event", "node.unfenced")
		}
	})
}

// staleDetector decides from a series of checks whether the image is stale.
type staleDetector struct {
	missing      uint64 // a committed index that the node has not applied, or 0
	failed       int    // checks that reached the quorum while the index was missing
	disconnected int    // failed checks without a connection to the metadata leader
}

func (d *staleDetector) stale() bool {
	return d.failed >= maxFailedChecks || d.disconnected >= maxDisconnectedChecks
}

// observe records a check. committed is the read index, or 0 if the quorum was unreachable.
func (d *staleDetector) observe(applied, committed uint64, connected bool) {
	// The second condition covers forced recovery, which can move the commit index backward.
	if applied >= d.missing || committed != 0 && applied >= committed {
		*d = staleDetector{}
	}
	if applied >= committed {
		return
	}
	d.failed++
	if !connected {
		d.disconnected++
	}
	// A stale node must reach the latest index, so that partial progress does not unfence it.
	if d.missing == 0 || d.stale() {
		d.missing = committed
	}
}
