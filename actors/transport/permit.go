package transport

import "container/list"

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
// Its methods are safe for concurrent use.
type Permit struct {
	window  *Window
	granted func(*Permit)

	// The window's mutex guards the remaining fields.
	state   permitState
	urgent  bool
	element *list.Element // position among the waiting permits
}

type permitState uint8

const (
	permitWaiting permitState = iota
	permitGranted
	permitReleased
)

// permitQueue holds a Window's permits.
type permitQueue struct {
	urgent, ordinary list.List // of waiting *Permit, oldest first
	urgentStreak     int       // urgent permits granted since the last ordinary one
	outstanding      int       // granted and not yet released
	queuedBytes      int64     // of backlog messages that wait for the socket
}

func (q *permitQueue) listFor(p *Permit) *list.List {
	if p.urgent {
		return &q.urgent
	}
	return &q.ordinary
}

// next removes and returns the permit to grant next, or nil if none waits.
func (q *permitQueue) next() *Permit {
	isOrdinaryDue := q.urgent.Len() == 0 || q.urgentStreak >= urgentPermitsPerRound
	switch {
	case isOrdinaryDue && q.ordinary.Len() > 0:
		q.urgentStreak = 0
		return removeOldest(&q.ordinary)
	case q.urgent.Len() > 0:
		q.urgentStreak++
		return removeOldest(&q.urgent)
	}
	return nil
}

func removeOldest(permits *list.List) *Permit { return permits.Remove(permits.Front()).(*Permit) }

// RequestPermit queues a request to send part of a backlog. urgent marks data without which a
// Raft group cannot accept writes. granted is called at most once, possibly before RequestPermit
// returns, and must not block. The caller must release the permit, whether or not it was granted.
func (w *Window) RequestPermit(urgent bool, granted func(*Permit)) *Permit {
	p := &Permit{window: w, granted: granted, urgent: urgent}

	w.mu.Lock()
	defer w.unlockAndGrant()
	p.element = w.permits.listFor(p).PushBack(p)
	return p
}

// Expedite makes a waiting permit urgent.
func (p *Permit) Expedite() {
	w := p.window
	w.mu.Lock()
	defer w.mu.Unlock()

	if p.state == permitWaiting && !p.urgent {
		w.permits.ordinary.Remove(p.element)
		p.urgent = true
		p.element = w.permits.urgent.PushBack(p)
	}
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
		p := w.permits.next()
		if p == nil {
			break
		}

		p.state = permitGranted
		w.permits.outstanding++
		granted = append(granted, p)
	}
	w.mu.Unlock()

	for _, p := range granted {
		p.granted(p)
	}
}
