package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// meteredConn charges request headers to the source address before net/http parses them, because
// short fields expand about 16-fold. Only the 4 KiB that net/http buffers after a request escape
// the charge. It needs the plaintext, so it also performs the TLS handshake instead of net/http.
//
// net/http limits only the bytes of the headers, and has no hook before it parses them.
type meteredConn struct {
	net.Conn // raw, or a *tls.Conn that wraps it
	raw      *limitedConn

	login     context.Context      // has the connection's account, and ends when it closes
	tlsState  *tls.ConnectionState // set by the first Read
	trust     *certs.ClientTrust   // set with tlsState; nil without a client certificate
	inHandler atomic.Bool          // the headers of the current request are complete
	isReused  bool                 // the first request has ended; accessed only by the serving goroutine
}

type connKey struct{}

func connOf(r *http.Request) *meteredConn { return r.Context().Value(connKey{}).(*meteredConn) }

// openAccount returns the parent context of the connection's requests. Closing the connection
// cancels it, so that the connection limit also bounds the waiting requests.
func (c *meteredConn) openAccount(ctx context.Context, login *reqmem.Budget) context.Context {
	source := preauth.SourcePrefix(preauth.AddressOf(c))
	ctx, c.raw.cancel = context.WithCancel(ctx)
	ctx, closeAccount := login.Open(ctx, fairshare.Tenant{ID: fairshare.IDOf(source.String())})
	c.login = ctx
	c.raw.closeAccount = closeAccount
	return context.WithValue(ctx, connKey{}, c)
}

// Read implements net.Conn. It reports its own failures as io.EOF, for which net/http closes the
// connection without a response.
func (c *meteredConn) Read(b []byte) (int, error) {
	encrypted, isTLS := c.Conn.(*tls.Conn)
	needsHandshake := isTLS && c.tlsState == nil
	if needsHandshake && !c.handshake(encrypted) {
		return 0, io.EOF
	}

	n, readErr := c.Conn.Read(b)
	if needsHandshake && n > 0 { // the header timeout starts with the first request
		_ = c.SetReadDeadline(time.Now().Add(httplimit.ReadTimeout)) // the next read reports a closed connection
	}
	if n == 0 || c.inHandler.Load() {
		return n, readErr
	}

	ctx, cancel := context.WithTimeout(c.login, httplimit.ReadTimeout)
	defer cancel()
	_, err := reqmem.Reserve(ctx, httplimit.FieldMemory(b[:n]))
	if err != nil {
		_ = c.raw.Close() // a later Read must not continue after the discarded bytes
		return 0, io.EOF
	}
	return n, readErr
}

// handshake reports whether the TLS handshake succeeded. If so, it sets the deadline for the start
// of the first request.
func (c *meteredConn) handshake(encrypted *tls.Conn) bool {
	ctx, cancel := context.WithTimeout(c.login, handshakeTimeout)
	defer cancel()
	c.raw.inHandshake = true
	err := encrypted.HandshakeContext(ctx)
	c.raw.inHandshake = false
	c.raw.Conn.(*preauth.Handshake).End()

	if err == nil {
		c.raw.listener.limiter.Advance(c.raw)
		c.tlsState = new(encrypted.ConnectionState())
		c.trust = certs.NewClientTrust(c.raw.listener.tls, *c.tlsState)
		return c.SetReadDeadline(time.Now().Add(handshakeStepTimeout)) == nil
	}

	if notTLS, ok := errors.AsType[tls.RecordHeaderError](err); ok && notTLS.Conn != nil {
		_, _ = io.WriteString(c.raw, "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")
	}
	isPortProbe := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	if !isPortProbe {
		c.raw.listener.log.Printf("%s from %s: %v", handshakeErrorPrefix, c.RemoteAddr(), err)
	}
	return false
}

// releaseWhenIdle releases the login memory and the eviction protection of a completed request.
func releaseWhenIdle(conn net.Conn, state http.ConnState) {
	if c := conn.(*meteredConn); state == http.StateIdle {
		reqmem.Adjust(c.login, math.MinInt64)
		c.inHandler.Store(false)
		c.isReused = true
		c.raw.listener.limiter.Unprotect(c.raw)
	}
}

// chargeRequests gives each request an account in budget. It belongs to the anonymous principal
// until httpauth.Gate identifies the caller. A slow client is disconnected if it blocks others.
func chargeRequests(next http.Handler, budget *reqmem.Budget) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := connOf(r)

		// After an error response, a client that has a new certificate would keep the connection.
		if err := c.trust.Check(); err != nil {
			_ = c.raw.Close()
			return
		}
		c.inHandler.Store(true)

		// If every request were protected, a client could retain the protection forever.
		if !c.isReused {
			c.raw.listener.limiter.BeginServerWork(c.raw)
		}

		if r.ContentLength != 0 { // net/http discards a body that the handler does not read
			_ = c.SetReadDeadline(time.Now().Add(httplimit.ReadTimeout))
		}

		if len(r.Header)+len(r.Trailer) > maxHeaderFields {
			http.Error(w, fmt.Sprintf("request has more than %d header fields", maxHeaderFields),
				http.StatusRequestHeaderFieldsTooLarge)
			return
		}

		ctx, closeAccount := budget.Open(r.Context(), fairshare.Tenant{})
		defer closeAccount()
		ctx, stop := httplimit.WatchClient(ctx, func() { _ = c.raw.Close() })
		defer stop()

		r = r.WithContext(ctx)

		// net/http sees a meteredConn instead of a *tls.Conn, and the handshake follows its setup
		// of the connection, so it does not set this field.
		r.TLS = c.tlsState
		next.ServeHTTP(&meteredWriter{ResponseWriter: w, account: ctx}, r)
	})
}

// responseCopies is the number of copies of a response in memory: the data and its encoding.
const responseCopies = 2

// meteredWriter charges response data until the connection has accepted it.
type meteredWriter struct {
	http.ResponseWriter
	account context.Context
}

// Write implements http.ResponseWriter.
func (w *meteredWriter) Write(b []byte) (int, error) {
	n := int64(len(b)) * responseCopies
	reqmem.Adjust(w.account, n)
	defer reqmem.Adjust(w.account, -n)

	// Transfer writes at most httplimit.TransferBytes per call.
	for total := 0; ; {
		written, err := httplimit.Transfer(w.account, w.ResponseWriter.Write, b[total:])
		total += written
		if err != nil || total == len(b) {
			return total, err
		}
	}
}

// Unwrap supports http.ResponseController.
func (w *meteredWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// bufferRequestBody reads the request body into the connection's login memory before calling next.
// The console reads a larger form itself, after authentication.
func bufferRequestBody(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const limit = httplimit.MaxUnauthenticatedBodyBytes
		ctx, cancel := context.WithTimeout(connOf(r).login, httplimit.ReadTimeout)
		defer cancel()

		isLargeForm := r.ContentLength > limit && strings.HasPrefix(r.URL.Path, "/console/")
		if r.ContentLength != 0 && !isLargeForm {
			if !httplimit.BufferForm(ctx, w, r, limit) {
				return
			}
		}

		next.ServeHTTP(w, r)
	})
}
