package transport

import (
	"math/rand/v2"
	"sync"
)

// creditIntervalBytes is the data received between credit frames. It is the same on all nodes,
// regardless of window size.
const creditIntervalBytes = 256 << 10

// minWindow is the minimum window size at which credit arrives before the sender stalls.
const minWindow = 4 * creditIntervalBytes

// windowReserveDivisor sets the additional capacity for messages below largeMessage, as a fraction of
// the window. It admits low-rate Raft groups while large appends fill the window.
const windowReserveDivisor = 16

// maxFrameBytes limits a single frame. The rest of a gRPC message is reserved for envelopes and up
// to half a window of other frames.
const maxFrameBytes = maxMessage - 64<<20

// Window limits the in-flight bytes for one peer and traffic class. It has no goroutine or clock,
// so the simulator uses it too. It is safe for concurrent use.
//
// Protoactor's send queue has no limit, and a replica must not block on a slow peer. The sender
// therefore charges each message when it is queued. The receiver returns credit after it has
// delivered the message. Credit is cumulative, so the next credit frame makes up for a lost one.
// Data that is lost with a connection is never credited, so each connection starts a new session,
// which discards the previous in-flight count.
//
// A full window never drops entries. Their sender checks first: with HasRoom for new entries, and
// with RequestPermit for a backlog. Only messages that Raft repeats at no cost, such as heartbeats
// and empty appends, are dropped.
type Window struct {
	limit int64 // immutable after init

	mu      sync.Mutex
	session uint64
	sent    int64 // in this session
	acked   int64 // credited in this session; at most sent
	// receiverBusy is set while the peer's disk is behind, so that more data would only fill its
	// memory.
	receiverBusy bool
	closed       bool // the peer was removed
	permits      permitQueue
}

// NewWindow returns a window of the given bytes.
func NewWindow(limit int) *Window { return &Window{limit: int64(limit)} }

// NewUnlimitedWindow returns a window for a link without flow control. As long as nothing is
// charged to it, it admits every message, and only its own permits delay a permit.
func NewUnlimitedWindow() *Window { return NewWindow(maxMessage) }

// init sets the limit and selects a random session number, because the peer may still track
// sessions from before a restart.
func (w *Window) init(limit int) {
	w.limit = int64(max(limit, minWindow))
	w.session = rand.Uint64()
}

// fitsLocked reports whether n more bytes fit below limit. While at most half of the window is
// used, a message of any size fits, so that small messages cannot starve a large one. The window
// then stays closed until the excess is credited.
func (w *Window) fitsLocked(n int, limit int64) bool {
	inFlight := w.sent - w.acked
	return inFlight <= w.limit/2 || inFlight+int64(n) <= limit
}

// smallMessageLimit is the limit for messages below largeMessage.
func (w *Window) smallMessageLimit() int64 { return w.limit + w.limit/windowReserveDivisor }

// HasRoom reports whether n bytes of new entries may be sent without a Permit. It reserves nothing,
// so concurrent senders can each exceed the window by one mailbox batch. A busy receiver accepts
// only essential entries, which are those of the metadata and the coordinators.
func (w *Window) HasRoom(n int, essential bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.receiverBusy && !essential {
		return false
	}
	if n < largeMessage {
		return w.fitsLocked(n, w.smallMessageLimit())
	}
	return w.fitsLocked(n, w.limit)
}

// Charge counts a bulk message as in flight, and reports whether to send it. It rejects only a
// message without data while the window is full, so that a stalled link does not collect them.
func (w *Window) Charge(m *BulkMessage) bool {
	w.mu.Lock()
	defer w.unlock()

	isDispensable := !m.hasData() && !m.Backlog
	if isDispensable && !w.fitsLocked(m.Bytes, w.smallMessageLimit()) {
		return false
	}

	m.session = w.session
	w.sent += int64(m.Bytes)
	w.permits.onQueued(*m)
	return true
}

// tryAcquire charges n bytes of control traffic if they fit, and reports whether they did.
func (w *Window) tryAcquire(n int) bool {
	limit := w.limit
	if n < largeMessage {
		limit = w.smallMessageLimit()
	}

	w.mu.Lock()
	defer w.unlock()

	if n > maxFrameBytes || !w.fitsLocked(n, limit) {
		return false
	}
	w.sent += int64(n)
	return true
}

// onDequeued records that m has left the BulkQueue, and reports whether it was charged to the
// current session.
func (w *Window) onDequeued(m BulkMessage) (isCurrent bool) {
	w.mu.Lock()
	defer w.unlockAndGrant()

	w.permits.onDequeued(m)
	return m.session == w.session
}

// Session returns the session number for outgoing frames.
func (w *Window) Session() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.session
}

// Credit is a receiver's report on a Window.
type Credit struct {
	Session uint64
	// Received is the total of the session's delivered bytes. It can exceed the bytes sent, because
	// messages queued during a reset were charged to the previous session.
	Received int64
	// Busy pauses backlogs and new entries until a later Credit clears it. See HasRoom for the
	// exception.
	Busy bool
}

// ApplyCredit records a receiver's report, which may grant permits.
func (w *Window) ApplyCredit(c Credit) {
	w.mu.Lock()
	defer w.unlockAndGrant()

	if c.Session == w.session {
		w.acked = max(w.acked, min(c.Received, w.sent))
		w.receiverBusy = c.Busy
	}
}

// InFlightBytes returns the bytes that are charged but not yet credited.
func (w *Window) InFlightBytes() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sent - w.acked
}

// Reset starts a new session after a lost connection, which may grant permits.
func (w *Window) Reset() {
	w.mu.Lock()
	defer w.unlockAndGrant()

	w.session++
	w.sent = 0
	w.acked = 0
	w.receiverBusy = false
}

// Close grants all current and future permits, because the window's queue is no longer served.
func (w *Window) Close() {
	w.mu.Lock()
	defer w.unlockAndGrant()

	w.closed = true
	w.permits.unparkAll()
}

// receiveWindow counts the bytes received from one peer and traffic class, to grant credit. It is
// guarded by receiveState.mu.
type receiveWindow struct {
	session  uint64
	received int64
	credited int64
	busy     bool // as last reported to the sender
}

// staleSessionRange exceeds the number of resets that can occur while a frame is in flight.
const staleSessionRange = 1 << 20

// acceptSession returns false for a recently superseded session. Any other session becomes current,
// because a restarted peer starts at a random number.
func (w *receiveWindow) acceptSession(session uint64) bool {
	if age := w.session - session; age > 0 && age < staleSessionRange {
		return false
	}
	if session != w.session {
		*w = receiveWindow{session: session}
	}
	return true
}

// addReceived counts n bytes and reports whether credit is due.
func (w *receiveWindow) addReceived(n int) bool {
	w.received += int64(n)
	if w.received-w.credited < creditIntervalBytes {
		return false
	}
	w.credited = w.received
	return true
}
