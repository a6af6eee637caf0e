// Package delayproxy puts distance between processes of this machine: a Relay listens where one of them
// is looked for, and hands on what comes, both ways, so much later. It delays and does not
// throttle: what is sent at once arrives at once, in order, however much is under way.
//
// It takes no root, unlike the links of e2e/internal/hosts, which delay packets; so what it shows is what
// programs make of a distance, not what TCP does.
package delayproxy

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

// Relay stands between those who connect to it and one address.
type Relay struct {
	listener net.Listener
	to       string
	delay    time.Duration

	mu     sync.Mutex
	open   map[net.Conn]struct{} // nil once closed
	active sync.WaitGroup
}

// Listen makes a relay at an address; delay is that of one way.
func Listen(at, to string, delay time.Duration) (*Relay, error) {
	l, err := net.Listen("tcp", at)
	if err != nil {
		return nil, err
	}
	r := &Relay{listener: l, to: to, delay: delay, open: make(map[net.Conn]struct{})}
	r.active.Go(r.accept)
	return r, nil
}

// Addr is where it listens.
func (r *Relay) Addr() string { return r.listener.Addr().String() }

// Close ends all connections and returns when nothing of the relay runs any more.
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
		near, err := r.listener.Accept()
		if err != nil {
			return
		}
		r.active.Go(func() { r.join(near) })
	}
}

// join carries a connection until both ways have ended.
func (r *Relay) join(near net.Conn) {
	defer near.Close()
	far, err := net.Dial("tcp", r.to)
	if err != nil {
		return // who connected sees the end of it, as if nobody listened
	}
	defer far.Close()
	if !r.keep(near, far) {
		return
	}
	defer r.forget(near, far)
	var both sync.WaitGroup
	both.Go(func() { carry(near.(*net.TCPConn), far.(*net.TCPConn), r.delay) })
	both.Go(func() { carry(far.(*net.TCPConn), near.(*net.TCPConn), r.delay) })
	both.Wait()
}

func (r *Relay) keep(both ...net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range both {
		if r.open != nil {
			r.open[c] = struct{}{}
		}
	}
	return r.open != nil
}

func (r *Relay) forget(both ...net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range both {
		delete(r.open, c)
	}
}

const (
	pieceBytes = 256 << 10
	// mostPieces are under way at once: 50 ms of a GiB a second in pieces as small as 16 KiB
	mostPieces = 4096
)

// piece is what was read at once.
type piece struct {
	data []byte
	due  time.Time
}

// carry hands on what one connection brings to another, and last that nothing more comes.
func carry(from, to *net.TCPConn, delay time.Duration) {
	way := make(chan piece, mostPieces)
	var delivering sync.WaitGroup
	delivering.Go(func() { deliver(way, from, to) })
	buffer := make([]byte, pieceBytes)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			way <- piece{append([]byte(nil), buffer[:n]...), time.Now().Add(delay)}
		}
		if err != nil {
			break
		}
	}
	close(way)
	delivering.Wait()
}

// deliver writes every piece when it is due.
func deliver(way <-chan piece, from, to *net.TCPConn) {
	alarm, err := newAlarm()
	for p := range way {
		if err == nil {
			err = errors.Join(alarm.await(p.due), write(to, p.data))
		}
		if err != nil {
			_ = from.Close() // who sent it learns that it was lost; so is what is under way
		}
	}
	alarm.close()
	_ = to.CloseWrite()
}

func write(to io.Writer, data []byte) error {
	_, err := to.Write(data)
	return err
}
