// Package delayproxy provides a TCP proxy that either adds latency or limits bandwidth, in both
// directions. It preserves order.
//
// Unlike the packet delays of e2e/internal/hosts, it does not require root. It shows the effect of
// latency on applications, but not on TCP itself.
package delayproxy

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/nanosleep"
)

// Relay proxies connections to one target address.
type Relay struct {
	listener net.Listener
	target   string
	delay    time.Duration
	dialer   net.Dialer
	// toTarget and toClient limit the bandwidth. They are nil if the relay adds latency.
	toTarget, toClient *link

	mu     sync.Mutex
	open   map[net.Conn]struct{} // nil once closed
	active sync.WaitGroup
}

// Listen starts a relay with the given one-way delay.
func Listen(at, to string, delay time.Duration) (*Relay, error) {
	l, err := net.Listen("tcp", at)
	if err != nil {
		return nil, err
	}

	r := &Relay{listener: l, target: to, delay: delay, open: make(map[net.Conn]struct{})}
	r.active.Go(r.accept)
	return r, nil
}

// Addr returns the listen address.
func (r *Relay) Addr() string { return r.listener.Addr().String() }

// Close closes all connections and waits for the relay's goroutines to exit.
func (r *Relay) Close() {
	_ = r.listener.Close()

	r.mu.Lock()
	open := r.open
	r.open = nil
	r.mu.Unlock()

	for c := range open {
		_ = c.Close()
	}
	r.active.Wait()
}

func (r *Relay) accept() {
	for {
		client, err := r.listener.Accept()
		if err != nil {
			return
		}
		r.active.Go(func() { r.proxyConn(client) })
	}
}

// proxyConn forwards data until both directions are closed.
func (r *Relay) proxyConn(client net.Conn) {
	defer client.Close()

	server, err := r.dialer.Dial("tcp", r.target)
	if err != nil {
		return // the client observes a closed connection
	}
	defer server.Close()

	if !r.trackConns(client, server) {
		return
	}
	defer r.untrackConns(client, server)

	var wg sync.WaitGroup
	wg.Go(func() { r.forward(client.(*net.TCPConn), server.(*net.TCPConn), r.toTarget) })
	wg.Go(func() { r.forward(server.(*net.TCPConn), client.(*net.TCPConn), r.toClient) })
	wg.Wait()
}

func (r *Relay) forward(from, to *net.TCPConn, l *link) {
	if l != nil {
		l.forward(from, to)
	} else {
		copyWithDelay(from, to, r.delay)
	}
}

func (r *Relay) trackConns(conns ...net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range conns {
		if r.open != nil {
			r.open[c] = struct{}{}
		}
	}
	return r.open != nil
}

func (r *Relay) untrackConns(conns ...net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range conns {
		delete(r.open, c)
	}
}

const (
	maxChunkBytes = 256 << 10
	// maxChunksInFlight covers 50 ms at 1 GiB/s with 16 KiB chunks.
	maxChunksInFlight = 4096
)

// chunk is the data from one Read call and its delivery time.
type chunk struct {
	data []byte
	due  time.Time
}

// copyWithDelay forwards data in one direction, then propagates EOF.
func copyWithDelay(from, to *net.TCPConn, delay time.Duration) {
	queue := make(chan chunk, maxChunksInFlight)
	var delivering sync.WaitGroup
	delivering.Go(func() { deliverChunks(queue, from, to) })

	buffer := make([]byte, maxChunkBytes)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			queue <- chunk{data: append([]byte(nil), buffer[:n]...), due: time.Now().Add(delay)}
		}
		if err != nil {
			break
		}
	}

	close(queue)
	delivering.Wait()
}

// deliverChunks writes each chunk at its delivery time.
func deliverChunks(queue <-chan chunk, from, to *net.TCPConn) {
	alarm, err := nanosleep.NewAlarm()

	// The loop drains the queue even after an error, so that copyWithDelay never blocks on a full
	// queue.
	for p := range queue {
		if err == nil {
			err = errors.Join(alarm.Await(p.due), write(to, p.data))
		}
		if err != nil {
			_ = from.Close() // notify the sender; queued chunks are discarded
		}
	}

	alarm.Close()
	_ = to.CloseWrite()
}

func write(to io.Writer, data []byte) error {
	_, err := to.Write(data)
	return err
}
