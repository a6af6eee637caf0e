package transport

import (
	"container/list"

	"github.com/troupe-mq/troupe/storage"
)

const (
	// maxBacklogQueueBytes limits the backlog data that waits for the socket. It keeps a fast link
	// busy while replicas read more, and is all that a newly urgent Raft group has to wait for.
	maxBacklogQueueBytes = 2 << 20
	// concurrentPermits is the number of replicas that may read a backlog for one peer at a time.
	concurrentPermits = 8
	// urgentPermitsPerRound is the number of urgent permits that precede an ordinary one. With
	// strict priority, producers that saturate the link would stop every copy.
	urgentPermitsPerRound = 7
)

// Permit is a request for bandwidth on a bulk connection, and later the grant of it.
//
// A backlog is data that a peer lacks and that is already in a log: the entries of a lagging
// follower, a snapshot offer or the chunks of a download. It can have any size, so its sender
// leaves it on the disk and waits for a permit. Permits are granted in request order as the link
// drains, and a sender with more data requests the next one, which shares the link among the Raft
// groups (ADR 37).
//
// A Raft group's messages stay in order, so its backlog cannot leave before its queued new entries.
// Those can fill the window, and the backlog would occupy the short queue of all permits meanwhile.
// A permit is therefore parked until its group has no new entries in the queue.
//
// Its methods are safe for concurrent use.
type Permit struct {
	window    *Window
	raftGroup storage.RaftGroupID
	granted   func(*Permit)

	// The window's mutex guards the remaining fields.
	state   permitState
	urgent  bool
	element *list.Element // position among the waiting permits
}

type permitState uint8

const (
	permitWaiting permitState = iota
	permitParked
	permitGranted
	permitReleased
)

// RequestPermit queues a request to send part of a Raft group's backlog. raftGroup is 0 for chunks,
// which follow an offer and therefore no new entries. urgent marks data without which a Raft group
// cannot accept writes. granted is called at most once, possibly before RequestPermit returns, and
// must not block. The caller must release the permit, whether or not it was granted.
func (w *Window) RequestPermit(raftGroup storage.RaftGroupID, urgent bool, granted func(*Permit)) *Permit {
	p := &Permit{window: w, raftGroup: raftGroup, granted: granted, urgent: urgent}

	w.mu.Lock()
	defer w.unlockAndGrant()
	w.permits.push(p)
	return p
}

// Expedite makes a waiting permit urgent.
func (p *Permit) Expedite() {
	w := p.window
	w.mu.Lock()
	defer w.unlock()

	if p.state == permitWaiting && !p.urgent {
		w.permits.ordinary.Remove(p.element)
		p.element = w.permits.urgent.PushBack(p)
	}
	p.urgent = true
}

// Bytes returns the amount of data that the holder of a granted permit may send now.
func (p *Permit) Bytes() int64 {
	w := p.window
	w.mu.Lock()
	defer w.mu.Unlock()

	// A short queue means that the link is faster than the senders. Each then sends more, because
	// the time until an actor runs would otherwise limit the throughput.
	return max(w.permitBytes(), w.backlogQueueLimit()/2-w.permits.queuedBytes)
}

// Release cancels a waiting permit, or returns a granted one after its data has been passed to the
// Transport. Further calls have no effect.
func (p *Permit) Release() {
	w := p.window
	w.mu.Lock()
	defer w.unlockAndGrant()

	switch p.state {
	case permitWaiting:
		w.permits.listFor(p).Remove(p.element)
	case permitParked:
		w.permits.removeParked(p)
	case permitGranted:
		w.permits.outstanding--
	}
	p.state = permitReleased
}

// backlogQueueLimit returns maxBacklogQueueBytes, or less for a small window.
func (w *Window) backlogQueueLimit() int64 { return min(maxBacklogQueueBytes, w.limit/4) }

// permitBytes returns the capacity that an outstanding permit reserves.
func (w *Window) permitBytes() int64 { return w.backlogQueueLimit() / concurrentPermits }

// canGrantLocked reports whether the link can take the data of another permit.
func (w *Window) canGrantLocked() bool {
	if w.closed {
		return true // The sender then finds that the peer is gone.
	}

	reserved := int64(w.permits.outstanding) * w.permitBytes()
	queueHasRoom := w.permits.queuedBytes+reserved < w.backlogQueueLimit()

	// New entries cannot use this part of the window, or producers could stop every catch-up.
	windowHasRoom := w.sent-w.acked+reserved < w.smallMessageLimit()+w.backlogQueueLimit()
	return queueHasRoom && windowHasRoom && !w.receiverBusy
}

// unlockAndGrant grants as many permits as fit, releases w.mu and then notifies their holders.
func (w *Window) unlockAndGrant() {
	var buf [concurrentPermits]*Permit
	granted := buf[:0]
	for w.canGrantLocked() {
		// The queue of a closed window never drains.
		if !w.closed {
			w.permits.parkBlocked(&w.permits.urgent)
			w.permits.parkBlocked(&w.permits.ordinary)
		}

		p := w.permits.next()
		if p == nil {
			break
		}

		p.state = permitGranted
		w.permits.outstanding++
		granted = append(granted, p)
	}
	w.unlock()

	for _, p := range granted {
		p.granted(p)
	}
}
