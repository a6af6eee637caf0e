package source

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/stall"
)

// minBytesPerSecond is the rate at which a response must arrive. It lets 300 connections share
// 5 Mbit/s, and limits the time for which a trickling source holds memory.
const minBytesPerSecond = 2 << 10

// pacedConn turns franz-go's deadline for a whole response into a limit on its stalls. Received
// bytes postpone the deadline by their duration at minBytesPerSecond. They cannot postpone it beyond
// the original timeout from now, so a fast start does not delay the detection of a silent source.
type pacedConn struct {
	net.Conn
	calls *callSet

	mu       sync.Mutex
	deadline time.Time
	timeout  time.Duration // not positive if there is no deadline, or if it interrupts a read
}

func (c *pacedConn) SetReadDeadline(deadline time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.deadline = deadline
	c.timeout = time.Until(deadline)
	return c.Conn.SetReadDeadline(deadline)
}

func (c *pacedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.postponeDeadline(time.Duration(n) * time.Second / minBytesPerSecond)
		c.calls.reportProgress()
	}
	return n, err
}

func (c *pacedConn) postponeDeadline(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timeout <= 0 {
		return
	}

	now := time.Now()
	c.deadline = now.Add(min(c.deadline.Sub(now)+by, c.timeout))
	_ = c.Conn.SetReadDeadline(c.deadline) // The next read reports a closed connection.
}

// excludeWait returns admit, changed so that its duration does not count against the source.
func (c *pacedConn) excludeWait(admit func(bytes int) error) func(bytes int) error {
	if admit == nil {
		return nil
	}
	return func(bytes int) error {
		start := time.Now()
		err := admit(bytes)
		c.postponeDeadline(time.Since(start))
		return err
	}
}

// callSet contains the contexts of a client's calls in progress. A call can wait behind the
// response to another call, so all of them progress when any response does. A connection's own
// deadline still ends a call whose broker is silent.
type callSet struct {
	mu       sync.Mutex
	contexts map[*context.Context]bool
}

// add reports progress to ctx until remove is called. s may be nil.
func (s *callSet) add(ctx context.Context) (remove func()) {
	if s == nil {
		return func() {}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.contexts[&ctx] = true

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.contexts, &ctx)
	}
}

func (s *callSet) reportProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ctx := range s.contexts {
		stall.Progress(*ctx)
	}
}
