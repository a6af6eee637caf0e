package preauth

import (
	"net"
	"sync"
	"sync/atomic"
)

// Handshake wraps the connection below a TLS server so that handshake computation holds a
// FairSemaphore slot, until End is called. A handshake costs the server as much as dozens of small
// requests and the client almost nothing, so unlimited handshakes would starve requests. A slot is
// held only between reads and writes, never while waiting for the client.
type Handshake struct {
	net.Conn
	slots    *FairSemaphore
	onStart  func()
	started  atomic.Bool   // the handshake has requested its first slot
	ended    chan struct{} // closed by End
	finished atomic.Bool   // set under mu before ended is closed

	mu        sync.Mutex
	holdsSlot bool // always false once finished
}

// WrapHandshake returns a connection whose TLS handshake work is limited by s.
//
// onStart runs when the handshake receives its first slot, and should call Limiter.Advance. It runs
// before the handshake's goroutine wakes, because the next waiter is often also the next to be
// evicted. It must neither block nor use s.
func (s *FairSemaphore) WrapHandshake(c net.Conn, onStart func()) *Handshake {
	return &Handshake{Conn: c, slots: s, onStart: onStart, ended: make(chan struct{})}
}

// Read implements net.Conn. It releases the slot while reading and acquires one before returning
// data.
func (h *Handshake) Read(b []byte) (int, error) {
	h.releaseSlot()
	n, err := h.Conn.Read(b)
	if n > 0 && !h.acquireSlot() {
		return 0, net.ErrClosed
	}
	return n, err
}

// Write implements net.Conn. It reacquires any slot that it released, because TLS may continue with
// a message that is already buffered.
func (h *Handshake) Write(b []byte) (int, error) {
	held := h.releaseSlot()
	n, err := h.Conn.Write(b)
	if held && err == nil && !h.acquireSlot() {
		return n, net.ErrClosed
	}
	return n, err
}

// Close implements net.Conn.
func (h *Handshake) Close() error {
	h.End()
	return h.Conn.Close()
}

// End stops limiting the connection, whether or not the handshake succeeded. It is idempotent and
// safe for concurrent use. A Read or Write that is waiting for a slot fails.
func (h *Handshake) End() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.finished.Swap(true) {
		close(h.ended)
	}
	h.releaseSlotLocked()
}

// acquireSlot waits for a slot unless the handshake has finished. It returns false if End is called
// during the wait.
func (h *Handshake) acquireSlot() bool {
	if h.finished.Load() {
		return true
	}
	if !h.awaitSlot() {
		return false
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.releaseSlotLocked() // another goroutine may have acquired a slot meanwhile
	h.holdsSlot = true

	// End may have run since the slot was granted, and nothing else would release it.
	if h.finished.Load() {
		h.releaseSlotLocked()
	}
	return h.holdsSlot
}

// awaitSlot waits in the queue for new logins or for logins in progress.
func (h *Handshake) awaitSlot() (acquired bool) {
	from := AddressOf(h.Conn)
	if h.started.Swap(true) {
		return h.slots.Acquire(from, h.ended)
	}
	return h.slots.acquireFirst(from, h.ended, h.onStart)
}

// releaseSlot releases the slot and reports whether it was held.
func (h *Handshake) releaseSlot() bool {
	if h.finished.Load() {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.releaseSlotLocked()
}

// releaseSlotLocked is releaseSlot for callers that hold h.mu.
func (h *Handshake) releaseSlotLocked() (held bool) {
	held = h.holdsSlot
	h.holdsSlot = false
	if held {
		h.slots.Release()
	}
	return held
}
