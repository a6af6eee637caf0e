package preauth

import (
	"net"
	"sync"
	"sync/atomic"
)

// Handshake is a connection below a server's TLS, on which the server works in turns until End. One
// handshake is as much work as dozens of small requests and costs who begins it next to nothing, so
// those requests would else wait behind thousands. A turn lasts from one read or write to the
// next: nobody has one while it waits for its client.
type Handshake struct {
	net.Conn
	turns *Turns
	ended chan struct{} // closed by End
	over  atomic.Bool   // set before that, under mu

	mu  sync.Mutex
	has bool // a turn; never once it is over
}

// Handshake returns a connection whose handshake takes these turns.
func (t *Turns) Handshake(c net.Conn) *Handshake {
	return &Handshake{Conn: c, turns: t, ended: make(chan struct{})}
}

// Read implements net.Conn. It returns what has come when it is the connection's turn.
func (h *Handshake) Read(b []byte) (int, error) {
	h.rest()
	n, err := h.Conn.Read(b)
	if n > 0 && !h.resume() {
		return 0, net.ErrClosed
	}
	return n, err
}

// Write implements net.Conn. It waits for another turn if it has ended one: TLS may have read the
// client's next message already, and goes on with that.
func (h *Handshake) Write(b []byte) (int, error) {
	had := h.rest()
	n, err := h.Conn.Write(b)
	if had && err == nil && !h.resume() {
		return n, net.ErrClosed
	}
	return n, err
}

// Close implements net.Conn.
func (h *Handshake) Close() error {
	h.End()
	return h.Conn.Close()
}

// End tells that the handshake is over, in whatever way: from now on the connection is like any
// other. Any goroutine may call it, and again; a Read or Write that waits for its turn fails.
func (h *Handshake) End() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.over.Swap(true) {
		close(h.ended)
	}
	h.give()
}

// resume waits for a turn, unless the handshake is over; false if it ends meanwhile.
func (h *Handshake) resume() bool {
	if h.over.Load() {
		return true
	}
	if !h.turns.Take(AddressOf(h.Conn), h.ended) {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.give() // one that another goroutine has taken meanwhile
	if h.has = true; h.over.Load() {
		h.give()
	}
	return h.has
}

// rest ends the turn, and reports whether there was one.
func (h *Handshake) rest() bool {
	if h.over.Load() {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.give()
}

// give is rest for who holds mu.
func (h *Handshake) give() (had bool) {
	if had, h.has = h.has, false; had {
		h.turns.Give()
	}
	return had
}
