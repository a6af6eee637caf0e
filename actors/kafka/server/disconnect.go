package server

import (
	"errors"
	"time"
)

// ErrUnavailable marks a cause of Pending.Reject as a fault of this node, after which the client
// should retry on another node.
var ErrUnavailable = errors.New("node is unavailable")

// setResetOnClose selects whether the connection ends with a TCP reset instead of an EOF. The kernel
// also applies the choice if the process is killed.
//
// Kafka signals a TLS or SASL mismatch with an EOF before the first response other than ApiVersions,
// so franz-go fails records and transactions after such an EOF. It retries after a reset. A
// connection therefore starts with this option. It is cleared by that first response, because a
// reset discards unsent data, and before a close that the client has caused.
func (c *conn) setResetOnClose(reset bool) {
	tcp, ok := c.raw.(interface{ SetLinger(seconds int) error })
	if !ok || !c.resetOnClose.CompareAndSwap(!reset, reset) {
		return
	}

	linger := -1
	if reset {
		linger = 0
	}
	_ = tcp.SetLinger(linger) // fails only if the connection is closed
}

// shouldReset reports whether closing the connection now must send a TCP reset.
func (c *conn) shouldReset() bool {
	return c.resetOnClose.Load() && (c.unavailable.Load() || c.server.isStopping())
}

// ConnectionAge returns the time since the request's connection was accepted.
func (p *Pending) ConnectionAge() time.Duration {
	if p.conn == nil {
		return p.connectionAge
	}
	return time.Since(p.conn.since)
}

// SetConnectionAge sets the result of ConnectionAge for an in-process request. The default is 0.
func (p *Pending) SetConnectionAge(age time.Duration) { p.connectionAge = age }

// CloseAfterResponse closes the connection once the response is sent. Later requests receive no
// response. It must be called before Resolve.
func (p *Pending) CloseAfterResponse() { p.last = true }

// ClosesConnection reports whether CloseAfterResponse was called.
func (p *Pending) ClosesConnection() bool { return p.last }
