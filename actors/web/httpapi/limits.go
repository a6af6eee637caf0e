package httpapi

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Resource limits for HTTP connections. They apply before authentication.
const (
	maxConnections = 512
	writeTimeout   = 30 * time.Second
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 64 << 10 // browsers send the cookies of every service on the host
	maxBodyBytes   = 64 << 10
	// Console forms can contain records, so a limited number of them may exceed maxBodyBytes.
	maxFormBytes, maxConcurrentForms = 4 << 20, 8
)

// limitedListener allows at most maxConnections. When full, it evicts a connection from the address
// with the most, so that one source can neither lock out operators nor exhaust the file descriptors
// that Kafka clients need.
type limitedListener struct {
	net.Listener
	limiter    *preauth.Limiter[*limitedConn]
	handshakes *preauth.FairSemaphore // schedules TLS handshakes; nil without TLS
}

// limitedConn is a connection of a limitedListener. Each write must complete within writeTimeout.
type limitedConn struct {
	net.Conn
	listener *limitedListener
}

// Accept implements net.Listener.
func (l *limitedListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if l.handshakes != nil {
		raw = l.handshakes.WrapHandshake(raw)
	}
	c := &limitedConn{Conn: raw, listener: l}
	if evicted, full := l.limiter.Add(c, preauth.AddressOf(raw)); full {
		_ = evicted.Close() // the connection is being discarded
	}
	return c, nil
}

// endHandshakeOnRequest ends handshake scheduling for a TLS connection when its first request
// arrives. net/http has no earlier hook.
func endHandshakeOnRequest(c net.Conn, state http.ConnState) {
	if state == http.StateActive {
		c.(*tls.Conn).NetConn().(*limitedConn).Conn.(*preauth.Handshake).End()
	}
}

// serverLogHandler handles net/http's error log. Handshake failures are logged while holding a
// handshake slot, so it writes them asynchronously and drops them while a previous write is
// pending.
type serverLogHandler struct {
	slog.Handler
	busy atomic.Bool
}

// Handle implements slog.Handler.
func (h *serverLogHandler) Handle(ctx context.Context, r slog.Record) error {
	if !strings.HasPrefix(r.Message, "http: TLS handshake error") {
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

// Write implements net.Conn.
func (c *limitedConn) Write(b []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	c.listener.limiter.Remove(c)
	return c.Conn.Close()
}

// bufferRequestBody reads the entire request body, subject to size limits and timeout, before
// calling next.
func bufferRequestBody(next http.Handler, timeout time.Duration) http.Handler {
	formSlots := make(chan struct{}, maxConcurrentForms)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 {
			next.ServeHTTP(w, r)
			return
		}
		limit := int64(maxBodyBytes)
		if r.ContentLength > maxBodyBytes && strings.HasPrefix(r.URL.Path, "/console/") {
			select {
			case formSlots <- struct{}{}:
				defer func() { <-formSlots }()
				limit = maxFormBytes
			default:
				http.Error(w, "too many concurrent large form submissions; try again", http.StatusServiceUnavailable)
				return
			}
		}
		control := http.NewResponseController(w)
		_ = control.SetReadDeadline(time.Now().Add(timeout)) // network connections support deadlines
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
		if err != nil {
			code := http.StatusBadRequest
			if errors.As(err, new(*http.MaxBytesError)) {
				code = http.StatusRequestEntityTooLarge
			}
			http.Error(w, "cannot read request body: "+err.Error(), code)
			return
		}
		_ = control.SetReadDeadline(time.Time{})
		r.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, r)
	})
}
