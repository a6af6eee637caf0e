package server

import (
	"io"
	"net"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
)

// longestThrottle bounds how long an answer is held and a connection muted: meanwhile nobody
// notices that the client has gone.
const longestThrottle = time.Minute

// Throttle slows a client down. Its answer, and those after it on the connection, are sent no
// earlier than hold from now (an answer to a wrong password); and the connection takes no further
// request before mute has passed (KIP-219: the client is told at once for how long). Both end with
// the connection. It is called before Resolve.
func (p *Pending) Throttle(hold, mute time.Duration) {
	now := time.Now()
	p.heldUntil = now.Add(min(hold, longestThrottle))
	if p.conn != nil {
		p.conn.mute(silence{now, now.Add(min(mute, longestThrottle))})
	}
}

// silence is a time in which a connection takes no request.
type silence struct{ from, until time.Time }

// leisure is for how long the request that follows may be drawn out: a quarter of the silence, less
// what the client has waited beyond it by itself.
func (s *silence) leisure(now time.Time) time.Duration {
	return min(s.until.Sub(s.from)/4-now.Sub(s.until), longestLeisure)
}

// with is the silence together with one that began before it, which may be nil.
func (s silence) with(before *silence) *silence {
	switch {
	case before == nil || before.until.Before(s.from):
		return &s
	case before.until.Before(s.until):
		return &silence{before.from, s.until}
	}
	return before
}

// mute has the connection take no request until a silence is over.
func (c *conn) mute(s silence) {
	for {
		before := c.muted.Load()
		if c.muted.CompareAndSwap(before, s.with(before)) {
			return
		}
	}
}

// awaitUnmuted waits until the connection may take another request. Nothing of that is read by
// then, so it holds none of the memory of others.
func (c *conn) awaitUnmuted() error {
	c.leisure = 0
	for s := c.muted.Load(); s != nil; s = c.muted.Load() {
		if !c.server.passes(s.until, c.closed, c.server.stopping) {
			return errStopped
		}
		if c.muted.CompareAndSwap(s, nil) {
			c.leisure = s.leisure(time.Now())
			break
		}
	}
	return nil
}

// A client that was silenced has megabytes ready. To take and decrypt them at once would keep a
// processor from those who are within their quotas, so they are read sipBytes at a time. What it
// may use grows meanwhile: it gets no less through.
const (
	sipBytes       = 128 << 10
	sipPause       = 5 * time.Millisecond
	longestLeisure = 500 * time.Millisecond
)

// sipping reads a request with pauses, until a moment and while half the budget is free.
type sipping struct {
	steady
	until time.Time
	left  int // bytes until the next pause
}

// unhurried is what a request is read from.
func (c *conn) unhurried(held *claim) io.Reader {
	if c.leisure < sipPause || held.size <= sipBytes {
		return steady{c, held}
	}
	return &sipping{steady{c, held}, time.Now().Add(c.leisure), sipBytes}
}

// ample reports whether half the budget is free: else others may need what the request holds.
func (s *sipping) ample() bool { return s.held.budget.inUse() <= s.held.budget.limit/2 }

// Read implements io.Reader.
func (s *sipping) Read(b []byte) (int, error) {
	if s.left == 0 {
		s.left = sipBytes
		next := time.Now().Add(sipPause)
		if next.Before(s.until) && s.ample() && !s.c.server.passes(next, s.c.closed, s.c.server.stopping) {
			return 0, errStopped
		}
	}
	n, err := s.steady.Read(b[:min(len(b), s.left)])
	s.left -= n
	return n, err
}

// hold waits until an answer may be sent, writing what is gathered before it.
func (w *writer) hold(p *Pending) error {
	if time.Until(p.heldUntil) <= 0 {
		return nil
	}
	if err := w.flush(); err != nil {
		return err
	}
	if !w.c.server.passes(p.heldUntil, w.c.closed, nil) {
		return net.ErrClosed
	}
	return nil
}

// passes waits for a moment and reports whether it has come: false if something ended before.
func (s *Server) passes(at time.Time, ended, stopped <-chan struct{}) bool {
	left := time.Until(at)
	if left <= 0 {
		return true
	}
	s.options.Ledger.Take(inflight.Waits, 1)
	defer s.options.Ledger.Give(inflight.Waits, 1)
	t := time.NewTimer(left)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ended:
	case <-stopped:
	}
	return false
}
