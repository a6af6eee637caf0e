package delayproxy

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/nanosleep"
)

// ListenAtRate starts a relay on a free local port. In each direction, all its connections share
// the given bandwidth.
func ListenAtRate(to string, bitsPerSecond int) (*Relay, error) {
	config := net.ListenConfig{Control: limitBuffers}
	l, err := config.Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}

	r := &Relay{
		listener: l, target: to, dialer: net.Dialer{Control: limitBuffers}, open: make(map[net.Conn]struct{}),
		toTarget: &link{bitsPerSecond: bitsPerSecond}, toClient: &link{bitsPerSecond: bitsPerSecond},
	}
	r.active.Go(r.accept)
	return r, nil
}

// Bytes returns the data that a relay from ListenAtRate has carried in each direction.
func (r *Relay) Bytes() (toTarget, toClient int) { return r.toTarget.carried(), r.toClient.carried() }

// linkChunkBytes is the data that a connection sends before the next connection uses the link.
const linkChunkBytes = 16 << 10

// link is one direction of a limited bandwidth.
type link struct {
	bitsPerSecond int

	mu        sync.Mutex
	busyUntil time.Time
	bytes     int
}

func (l *link) carried() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

// reserve queues data on the link and returns the time at which it arrives.
func (l *link) reserve(bytes int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()

	if now := time.Now(); l.busyUntil.Before(now) {
		l.busyUntil = now
	}
	l.busyUntil = l.busyUntil.Add(time.Duration(8*bytes) * time.Second / time.Duration(l.bitsPerSecond))
	l.bytes += bytes
	return l.busyUntil
}

// forward copies data in one direction, then propagates EOF. It queues only one chunk, so that the
// sender observes the link's rate.
func (l *link) forward(from, to *net.TCPConn) {
	defer func() { _ = to.CloseWrite() }()

	alarm, err := nanosleep.NewAlarm()
	if err != nil {
		return
	}
	defer alarm.Close()

	buffer := make([]byte, linkChunkBytes)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		if alarm.Await(l.reserve(n)) != nil || write(to, buffer[:n]) != nil {
			_ = from.Close() // notify the sender
			return
		}
	}
}
