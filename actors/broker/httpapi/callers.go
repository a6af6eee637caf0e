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
)

// What whoever connects may take, of whom nothing is known: connections on all of them together,
// time to take some of an answer, time between two requests, and a request's head and its body.
const (
	mostCallers  = 512
	stallTimeout = 30 * time.Second
	idleTimeout  = 2 * time.Minute
	largestHead  = 64 << 10 // a browser sends the cookies of all that it knows on this machine
	largestBody  = 64 << 10
	// forms of the console may hold records, so many of them at a time
	largestForm, mostForms = 4 << 20, 8
)

// callers is a listener that has room for mostCallers. If there are too many, one is closed of the
// address that has most: it keeps neither operators out nor clients, who need descriptors too.
type callers struct {
	net.Listener
	in         *preauth.Lobby[*caller]
	handshakes *preauth.Turns // in which those of TLS are worked on; nil without TLS
}

// caller is one of their connections. Each write has to end in time.
type caller struct {
	net.Conn
	of *callers
}

// Accept implements net.Listener.
func (l *callers) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if l.handshakes != nil {
		raw = l.handshakes.Handshake(raw)
	}
	c := &caller{Conn: raw, of: l}
	if out, full := l.in.Enter(c, preauth.AddressOf(raw)); full {
		_ = out.Close() // it is of no use any more
	}
	return c, nil
}

// shakenHands ends the turns of a connection by TLS with the head of its first request: net/http
// tells of nothing sooner.
func shakenHands(c net.Conn, state http.ConnState) {
	if state == http.StateActive {
		c.(*tls.Conn).NetConn().(*caller).Conn.(*preauth.Handshake).End()
	}
}

// complaints is the log of net/http. It tells of a handshake that failed within that one's turn, so
// those lines are written aside, and left out while another is being written.
type complaints struct {
	slog.Handler
	busy atomic.Bool
}

// Handle implements slog.Handler.
func (c *complaints) Handle(ctx context.Context, r slog.Record) error {
	if !strings.HasPrefix(r.Message, "http: TLS handshake error") {
		return c.Handler.Handle(ctx, r)
	}
	if c.busy.CompareAndSwap(false, true) {
		go func() {
			defer c.busy.Store(false)
			_ = c.Handler.Handle(ctx, r) // there is nowhere else to tell
		}()
	}
	return nil
}

// Write implements net.Conn.
func (c *caller) Write(b []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *caller) Close() error {
	c.of.in.Leave(c)
	return c.Conn.Close()
}

// whole hands requests on whose bodies have arrived within a time, and are not too large.
func whole(next http.Handler, within time.Duration) http.Handler {
	forms := make(chan struct{}, mostForms)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 {
			next.ServeHTTP(w, r)
			return
		}
		largest := int64(largestBody)
		if r.ContentLength > largestBody && strings.HasPrefix(r.URL.Path, "/console/") {
			select {
			case forms <- struct{}{}:
				defer func() { <-forms }()
				largest = largestForm
			default:
				http.Error(w, "others send large forms: try again", http.StatusServiceUnavailable)
				return
			}
		}
		control := http.NewResponseController(w)
		_ = control.SetReadDeadline(time.Now().Add(within)) // a connection has them
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, largest))
		if err != nil {
			code := http.StatusBadRequest
			if errors.As(err, new(*http.MaxBytesError)) {
				code = http.StatusRequestEntityTooLarge
			}
			http.Error(w, "the body of the request did not arrive, or is too large: "+err.Error(), code)
			return
		}
		_ = control.SetReadDeadline(time.Time{})
		r.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(w, r)
	})
}
