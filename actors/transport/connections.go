package transport

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// connTracker tracks the outgoing connections of one traffic class by address. Protoactor does not
// expose them, dials unavailable or removed peers indefinitely, and leaves connections open at
// shutdown.
type connTracker struct {
	mu     sync.Mutex
	latest map[string]*grpc.ClientConn // most recent connection per address
	// established holds the most recent stream per address that completed the handshake.
	established map[string]*clientStream
	all         map[*grpc.ClientConn]time.Time // dial start time; zero once established
	// pendingPongs holds the unconnected addresses for which a pong is queued.
	pendingPongs map[string]struct{}
	closed       bool // set at shutdown
	closing      sync.WaitGroup
}

func newConnTracker() *connTracker {
	return &connTracker{
		latest:       make(map[string]*grpc.ClientConn),
		established:  make(map[string]*clientStream),
		all:          make(map[*grpc.ClientConn]time.Time),
		pendingPongs: make(map[string]struct{}),
	}
}

// interceptStream is a grpc.StreamClientInterceptor that tracks cc before the stream is created.
func (t *connTracker) interceptStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
	streamer grpc.Streamer,
	opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if !t.trackConn(cc) {
		_ = cc.Close() // fails only if it is closed already
		return &clientStream{conns: t}, nil
	}

	s, err := streamer(ctx, desc, cc, method, opts...)
	if err != nil && t.isClosed() {
		return &clientStream{conns: t}, nil
	}
	panicIfAbandoned(cc, err)
	written := make(chan struct{}, 1)
	return &clientStream{ClientStream: s, conns: t, conn: cc, address: cc.Target(), written: written}, err
}

// errDialAbandoned is the panic value that stops protoactor's dialing actor.
var errDialAbandoned = errors.New("transport: connection attempt abandoned")

// panicIfAbandoned panics if a dial failed because this node closed cc. After an error, protoactor
// would sleep for two seconds and then terminate any newer connection to the address. After a
// panic, it only stops the actor.
func panicIfAbandoned(cc *grpc.ClientConn, err error) {
	if err != nil && cc.GetState() == connectivity.Shutdown {
		panic(errDialAbandoned)
	}
}

// establishedStream returns the stream to address, or nil if no handshake has completed.
func (t *connTracker) establishedStream(address string) *clientStream {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.established[address]
}

// setEstablished records whether s is usable.
func (t *connTracker) setEstablished(s *clientStream, established bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	switch {
	case established && !t.closed:
		t.established[s.address] = s
		t.all[s.conn] = time.Time{}
	case t.established[s.address] == s:
		delete(t.established, s.address)
	}
}

// trackConn registers cc and prunes closed connections. It returns false after shutdown.
func (t *connTracker) trackConn(cc *grpc.ClientConn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	for c := range t.all {
		if c.GetState() == connectivity.Shutdown {
			delete(t.all, c)
		}
	}

	if t.closed {
		return false
	}
	t.latest[cc.Target()] = cc
	t.all[cc] = time.Now()
	return true
}

// expiredDials returns the addresses whose latest dial has timed out. It closes superseded expired
// dials without reporting them.
func (t *connTracker) expiredDials(now time.Time) (addresses []string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for cc, since := range t.all {
		isDialing := !since.IsZero()
		if !isDialing || now.Sub(since) < dialTimeout || cc.GetState() == connectivity.Shutdown {
			continue
		}

		if t.latest[cc.Target()] == cc {
			addresses = append(addresses, cc.Target())
		} else {
			t.closeAsyncLocked(cc)
		}
	}
	return addresses
}

// reservePong reports whether to respond to a ping from address. At most one pong may be queued
// while connecting.
func (t *connTracker) reservePong(address string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.closed {
		return false
	}
	if t.established[address] != nil {
		return true
	}

	_, pending := t.pendingPongs[address]
	t.pendingPongs[address] = struct{}{}
	return !pending
}

// clearPendingPong records that no pong is queued for address.
func (t *connTracker) clearPendingPong(address string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.pendingPongs, address)
}

func (t *connTracker) isClosed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.closed
}

// disconnect closes the connection or dial attempt to address. It calls notify after removing the
// connection and before closing it, so that a connection that protoactor dials in response stays
// open.
func (t *connTracker) disconnect(address string, notify func(established bool)) {
	cc, established := t.removeLatest(address)
	notify(established)

	t.mu.Lock()
	defer t.mu.Unlock()
	if cc != nil && !t.closed {
		t.closeAsyncLocked(cc)
	}
}

// removeLatest unregisters and returns the most recent connection to address.
func (t *connTracker) removeLatest(address string) (cc *grpc.ClientConn, established bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	cc = t.latest[address]
	s := t.established[address]
	delete(t.latest, address)
	delete(t.established, address)
	return cc, s != nil && s.conn == cc
}

// closeAsyncLocked closes cc in the background, because an unresponsive peer can block Close for
// seconds. The caller must hold t.mu.
func (t *connTracker) closeAsyncLocked(cc *grpc.ClientConn) {
	t.closing.Go(func() { _ = cc.Close() }) // fails only if it is closed already
}

// close closes all connections and waits for them. Later dials are closed immediately.
func (t *connTracker) close() {
	t.mu.Lock()
	for cc := range t.all {
		t.closeAsyncLocked(cc)
	}
	t.closed = true
	t.all = nil
	t.latest = nil
	t.established = nil
	t.pendingPongs = nil
	t.mu.Unlock()

	t.closing.Wait()
}

// clientStream wraps an outgoing stream. After shutdown it simulates a successful handshake
// followed by EOF, because an error would cause protoactor to sleep uninterruptibly for two seconds
// and redial.
type clientStream struct {
	grpc.ClientStream // nil if created after shutdown
	conns             *connTracker
	conn              *grpc.ClientConn
	address           string
	sendMu            sync.Mutex // gRPC does not allow concurrent sends
	// written is signaled whenever protoactor has written a message.
	written chan struct{}
	// handshakeDone is set after a real or simulated handshake. Only the receiving goroutine
	// accesses it.
	handshakeDone bool
}

// SendMsg implements grpc.ClientStream. Only protoactor calls it.
func (s *clientStream) SendMsg(m any) error {
	err := s.send(m)
	select {
	case s.written <- struct{}{}:
	default:
	}
	return err
}

// send writes m to the stream. It blocks while gRPC's queue is full.
func (s *clientStream) send(m any) error {
	if s.ClientStream == nil {
		return nil
	}

	s.sendMu.Lock()
	err := s.ClientStream.SendMsg(m)
	s.sendMu.Unlock()

	if err != nil && s.conns.isClosed() {
		return nil
	}
	return err
}

// RecvMsg implements grpc.ClientStream.
func (s *clientStream) RecvMsg(m any) error {
	if s.ClientStream != nil {
		err := s.receiveSkippingKeepalives(m)
		if err != nil || !s.handshakeDone {
			s.conns.setEstablished(s, err == nil)
		}
		if err == nil || !s.conns.isClosed() {
			if !s.handshakeDone {
				panicIfAbandoned(s.conn, err)
			}
			s.handshakeDone = true
			return err
		}
	}

	response, ok := m.(*remote.RemoteMessage)
	if s.handshakeDone || !ok {
		return io.EOF
	}

	s.handshakeDone = true
	response.MessageType = &remote.RemoteMessage_ConnectResponse{ConnectResponse: &remote.ConnectResponse{}}
	return nil
}

// receiveSkippingKeepalives receives the next message that is not from
// filteredStream.sendKeepalive. Protoactor expects no batch in this direction.
func (s *clientStream) receiveSkippingKeepalives(m any) error {
	for {
		err := s.ClientStream.RecvMsg(m)
		received, _ := m.(*remote.RemoteMessage)
		if err != nil || received.GetMessageBatch() == nil {
			return err
		}
		received.Reset()
	}
}

// CloseSend implements grpc.ClientStream.
func (s *clientStream) CloseSend() error {
	if s.ClientStream == nil {
		return nil
	}
	s.sendMu.Lock()
	defer s.sendMu.Unlock()
	return s.ClientStream.CloseSend()
}
