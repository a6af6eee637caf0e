package httpapi

import (
	"context"
	"crypto/tls"
	"log"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/stall"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Resource limits for HTTP connections. They apply before authentication.
const (
	maxConnections   = 512
	writeTimeout     = 30 * time.Second
	handshakeTimeout = time.Minute // includes the waits for a handshake slot
	idleTimeout      = 2 * time.Minute
	maxHeaderBytes   = 64 << 10 // browsers send the cookies of every service on the host
	maxHeaderFields  = 200      // distinct names

	// handshakeStepTimeout limits each wait for a new TLS client, up to the start of its first
	// request. A host that opens hundreds of connections together needs seconds for each step.
	// Stalled handshakes can be evicted, so they cannot lock out other clients meanwhile.
	handshakeStepTimeout = 30 * time.Second
)

// limitedListener allows at most maxConnections. When full, it evicts a connection from the address
// with the most, so that one source can neither lock out operators nor exhaust the file descriptors
// that Kafka clients need. The limiter protects a connection's handshake and first request as a
// login.
type limitedListener struct {
	net.Listener
	limiter    *preauth.Limiter[*limitedConn]
	handshakes *preauth.FairSemaphore // schedules TLS handshakes; nil without TLS
	tls        *tls.Config
	log        *log.Logger
}

// limitedConn is a connection of a limitedListener. Its writes fail when they are writeTimeout
// behind stall.MinBytesPerSecond.
type limitedConn struct {
	net.Conn
	listener    *limitedListener
	inHandshake bool      // accessed only by the reader
	writeLag    stall.Lag // net/http and crypto/tls serialize the writes

	cancel, closeAccount func() // set by meteredConn.openAccount before the next Accept
}

// Accept implements net.Listener. It returns a *meteredConn.
func (l *limitedListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}

	c := &limitedConn{Conn: raw, listener: l}
	if l.handshakes != nil {
		c.Conn = l.handshakes.WrapHandshake(raw, func() { l.limiter.Advance(c) })
	}

	if evicted, full := l.limiter.Add(c, preauth.AddressOf(raw)); full {
		_ = evicted.Close() // the connection is being discarded
	}

	if l.tls != nil {
		return &meteredConn{Conn: tls.Server(c, l.tls), raw: c}, nil
	}
	return &meteredConn{Conn: c, raw: c}, nil
}

const handshakeErrorPrefix = "http: TLS handshake error"

// serverLogHandler handles the server's error log. Any client can cause handshake failures, so it
// writes them asynchronously and drops them while a previous write is pending.
type serverLogHandler struct {
	slog.Handler
	busy atomic.Bool
}

// Handle implements slog.Handler.
func (h *serverLogHandler) Handle(ctx context.Context, r slog.Record) error {
	if !strings.HasPrefix(r.Message, handshakeErrorPrefix) {
		return h.Handler.Handle(ctx, r)
	}

	if h.busy.CompareAndSwap(false, true) {
		panics.Go("HTTP server log", func(error) {}, func() { // a logging failure cannot be reported
			defer h.busy.Store(false)
			_ = h.Handler.Handle(ctx, r)
		})
	}
	return nil
}

// Read implements net.Conn. Each read of a TLS handshake has its own deadline, so that the wait for
// a handshake slot does not count against the client.
func (c *limitedConn) Read(b []byte) (int, error) {
	if c.inHandshake {
		_ = c.SetReadDeadline(time.Now().Add(handshakeStepTimeout)) // the read reports a closed connection
	}
	return c.Conn.Read(b)
}

// Write implements net.Conn.
func (c *limitedConn) Write(b []byte) (int, error) {
	start := time.Now()
	if err := c.SetWriteDeadline(start.Add(c.writeLag.Remaining(writeTimeout))); err != nil {
		return 0, err
	}

	n, err := c.Conn.Write(b)
	c.writeLag.Record(n, time.Since(start))
	return n, err
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	c.listener.limiter.Remove(c)
	c.cancel()
	c.closeAccount()
	return c.Conn.Close()
}
