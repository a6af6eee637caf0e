package transport

import (
	"net"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// RedialWindow is the time within which a running peer reaches a node that has started to listen,
// however long the node was down. The longest pause between two attempts is protoactor's sleep of
// two seconds after a connection failed during its handshake. Otherwise, it is dialMaxDelay if the
// port was closed, and redialInterval if the host was unreachable.
const RedialWindow = 2500 * time.Millisecond

// Caller is a node that pinged this node's address, so it expects a member of its cluster there.
type Caller struct {
	Node     metadata.NodeID
	Address  string          // the caller's advertised control address
	Expected metadata.NodeID // the member that the caller expects
}

// CallerWatch detects unexpected callers until it is closed. A nil CallerWatch behaves as if
// closed. It is safe for concurrent use.
type CallerWatch struct {
	self  metadata.NodeID
	peers []metadata.NodeID

	mu     sync.Mutex
	closed bool
	first  *Caller
	// admitted holds the connections that Security.RejectWhileAlone would have rejected.
	admitted []net.Conn
}

// NewCallerWatch returns a watch for node self that ignores the calls of the given peers to self.
func NewCallerWatch(self metadata.NodeID, peers []metadata.NodeID) *CallerWatch {
	return &CallerWatch{self: self, peers: peers}
}

// First returns the first unexpected caller, or nil.
func (w *CallerWatch) First() *Caller {
	if w == nil {
		return nil
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	return w.first
}

// Close ends the watch, and closes the connections that were accepted only because of it.
func (w *CallerWatch) Close() {
	if w == nil {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, c := range w.admitted {
		_ = c.Close() // fails only if it is closed already
	}
	w.admitted = nil
}

// recordPing records the sender of a ping, unless it is expected.
func (w *CallerWatch) recordPing(f frame) {
	if w == nil || (f.to == w.self && slices.Contains(w.peers, f.from)) {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed && w.first == nil {
		w.first = &Caller{Node: f.from, Address: f.replyAddress(), Expected: f.to}
	}
}

// admit reports whether the watch is open. If so, Close will close c.
func (w *CallerWatch) admit(c net.Conn) bool {
	if w == nil {
		return false
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.admitted = append(w.admitted, c)
	}
	return !w.closed
}
