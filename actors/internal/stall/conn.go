package stall

import (
	"net"
	"slices"
	"sync"
	"time"
)

// writeChunkBytes is the unit in which a write shows progress.
const writeChunkBytes = 64 << 10

// Conn turns a deadline for a whole request or response, such as franz-go's, into a timeout for its
// Lag. Otherwise, a large message on a slow link would be discarded and repeated forever.
type Conn struct {
	net.Conn
	onRead      func()
	read, write movingDeadline
}

// NewConn wraps conn. It calls onRead whenever bytes arrive.
func NewConn(conn net.Conn, onRead func()) *Conn {
	return &Conn{
		Conn:   conn,
		onRead: onRead,
		read:   movingDeadline{apply: conn.SetReadDeadline},
		write:  movingDeadline{apply: conn.SetWriteDeadline},
	}
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(at time.Time) error { return c.read.set(at) }

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(at time.Time) error { return c.write.set(at) }

// PostponeRead moves the read deadline after a pause that the peer did not cause.
func (c *Conn) PostponeRead(by time.Duration) { c.read.record(0, by) }

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.read.record(n, 0)
		c.onRead()
	}
	return n, err
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (written int, err error) {
	for chunk := range slices.Chunk(p, writeChunkBytes) {
		n, err := c.Conn.Write(chunk)
		written += n
		if err != nil {
			return written, err
		}
		c.write.record(n, 0)
	}
	return written, nil
}

// movingDeadline is the deadline of one direction of a Conn.
type movingDeadline struct {
	apply func(time.Time) error

	mu         sync.Mutex
	timeout    time.Duration // not positive if there is no deadline, or if it interrupts an operation
	lag        Lag           // as of recordedAt
	recordedAt time.Time
}

func (d *movingDeadline) set(at time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.lag = Lag{}
	d.recordedAt = time.Now()
	d.timeout = at.Sub(d.recordedAt)
	return d.apply(at)
}

// record accounts for transferred bytes, and for the time since the previous call except paused.
func (d *movingDeadline) record(bytes int, paused time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timeout <= 0 {
		return
	}

	now := time.Now()
	d.lag.Record(bytes, now.Sub(d.recordedAt)-paused)
	d.recordedAt = now
	_ = d.apply(now.Add(d.lag.Remaining(d.timeout))) // The next operation reports a closed connection.
}
