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

// sendWindow limits the in-flight bytes for one peer and traffic class.
//
// Protoactor's send queue has no limit, and a replica must not block on a slow peer. The sender
// therefore charges each message when it is queued, and drops it if the window is full. The
// receiver returns credit after it has delivered the message. Credit is cumulative, so the next
// credit frame makes up for a lost one. Data that is lost with a connection is never credited, so
// each connection starts a new session, which discards the previous in-flight count.
//
// Invariant: acked <= sent. The difference is in transit, or received but not yet credited.
type sendWindow struct {
	mu      sync.Mutex
	limit   int
	session uint64
	sent    int64 // in this session
	acked   int64 // credited in this session
}

// init sets the limit and selects a random session number, because the peer may still track
// sessions from before a restart.
func (w *sendWindow) init(limit int) {
	w.limit = max(limit, minWindow)
	w.session = rand.Uint64()
}

// tryAcquire reserves n bytes and reports whether it succeeded. While at most half of the window is
// used, it admits a message of any size, so that small messages cannot starve a large entry and
// stall its partition. The window then stays closed until the excess is credited.
//
// Sizes above maxFrameBytes always fail, because gRPC would close the connection and lose all
// in-flight data.
func (w *sendWindow) tryAcquire(n int) bool {
	if n > maxFrameBytes {
		return false
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	limit := int64(w.limit)
	if n < largeMessage {
		limit += limit / windowReserveDivisor
	}

	if inFlight := w.sent - w.acked; inFlight > limit/2 && inFlight+int64(n) > limit {
		return false
	}

	w.sent += int64(n)
	return true
}

// currentSession returns the session number for outgoing frames.
func (w *sendWindow) currentSession() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.session
}

// applyCredit records the cumulative bytes that the peer received in a session. The value can
// exceed sent, because messages queued during a reset were charged to the previous session.
func (w *sendWindow) applyCredit(session uint64, bytes int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if session == w.session {
		w.acked = max(w.acked, min(bytes, w.sent))
	}
}

// inFlightBytes returns the bytes sent but not acknowledged.
func (w *sendWindow) inFlightBytes() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sent - w.acked
}

// reset starts a new session.
func (w *sendWindow) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.session++
	w.sent = 0
	w.acked = 0
}

// receiveWindow counts the bytes received from one peer and traffic class, to grant credit. It is
// guarded by receiveState.mu.
type receiveWindow struct {
	session  uint64
	received int64
	credited int64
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
