package adminclient

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"
)

// MinBytesPerSecond is the rate at which a response must arrive. It lets 300 connections share
// 5 Mbit/s, and limits the time for which a trickling broker holds memory.
const MinBytesPerSecond = 2 << 10

// writeChunkBytes is the unit in which a write shows progress.
const writeChunkBytes = 64 << 10

// DialFunc opens a connection for franz-go.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Paced returns a dialer that wraps the connections of dial in a PacedConn.
func Paced(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return NewPacedConn(conn, func() {}), nil
	}
}

// PacedConn turns franz-go's deadlines for a whole request or response into limits on their stalls.
// Otherwise, a large message on a slow link would be discarded and repeated forever.
//
// Transferred bytes postpone a deadline by their duration at MinBytesPerSecond. They cannot postpone
// it beyond the original timeout from now, so a fast start does not hide a later stall.
type PacedConn struct {
	net.Conn
	onRead      func()
	read, write movingDeadline
}

// NewPacedConn wraps conn. It calls onRead whenever bytes arrive.
func NewPacedConn(conn net.Conn, onRead func()) *PacedConn {
	return &PacedConn{
		Conn:   conn,
		onRead: onRead,
		read:   movingDeadline{apply: conn.SetReadDeadline},
		write:  movingDeadline{apply: conn.SetWriteDeadline},
	}
}

// SetReadDeadline implements net.Conn.
func (c *PacedConn) SetReadDeadline(at time.Time) error { return c.read.set(at) }

// SetWriteDeadline implements net.Conn.
func (c *PacedConn) SetWriteDeadline(at time.Time) error { return c.write.set(at) }

// PostponeRead moves the read deadline after a pause that the broker did not cause.
func (c *PacedConn) PostponeRead(by time.Duration) { c.read.postpone(by) }

// Read implements net.Conn.
func (c *PacedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.read.postpone(durationAtMinRate(n))
		c.onRead()
	}
	return n, err
}

// Write implements net.Conn.
func (c *PacedConn) Write(p []byte) (written int, err error) {
	for chunk := range slices.Chunk(p, writeChunkBytes) {
		n, err := c.Conn.Write(chunk)
		written += n
		if err != nil {
			return written, err
		}
		c.write.postpone(durationAtMinRate(n))
	}
	return written, nil
}

func durationAtMinRate(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / MinBytesPerSecond
}

// movingDeadline is the deadline of one direction of a PacedConn.
type movingDeadline struct {
	apply func(time.Time) error

	mu      sync.Mutex
	at      time.Time
	timeout time.Duration // not positive if there is no deadline, or if it interrupts an operation
}

func (d *movingDeadline) set(at time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.at = at
	d.timeout = time.Until(at)
	return d.apply(at)
}

func (d *movingDeadline) postpone(by time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timeout <= 0 {
		return
	}

	now := time.Now()
	d.at = now.Add(min(d.at.Sub(now)+by, d.timeout))
	_ = d.apply(d.at) // The next operation reports a closed connection.
}
