package server

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Limits on the lifetime, number and combined request memory of unauthenticated connections on
// listeners that require authentication. The memory is separate from the main budget. At the
// connection limit, preauth.Limiter selects a connection to evict. The first two constants are
// Options defaults.
const (
	defaultLoginTimeout       = 30 * time.Second
	defaultMaxUnauthenticated = 4096
	preauthBudgetBytes        = 16 << 20
)

// authError ends a connection because authentication failed or is missing. Pending responses are
// still sent so that the client learns the cause.
type authError struct{ error }

func (e authError) Unwrap() error { return e.error }

// registerLogin adds c to the unauthenticated connections if its listener requires a login. It
// returns a connection that the caller must pass to evictLogin, or nil.
//
// It runs on the accepting goroutine, which could otherwise outrun the evictions and exceed the
// limit.
func (s *Server) registerLogin(c *conn) (evicted *conn) {
	if c.state.Session == nil {
		return nil
	}

	evicted, _ = s.preauthConns.Add(c, c.state.From.Host)
	return evicted
}

// evictLogin closes an unauthenticated connection for lack of capacity. The caller must not hold
// s.mu.
func (s *Server) evictLogin(c *conn) {
	s.metrics.rejected.Add(1)
	s.log.warn("evicted unauthenticated client: too many unauthenticated connections",
		"client", c.nc.RemoteAddr(), "listener", c.listener, "limit", s.options.MaxUnauthenticated)

	c.unavailable.Store(true) // the client must retry
	c.close()
}

// beginAuthentication starts the login timeout and performs the TLS handshake, if any.
func (c *conn) beginAuthentication() error {
	session := c.state.Session
	if session == nil {
		return nil
	}

	session.SetDisconnectProbe(c.probeDisconnect)
	c.loginDeadline = time.Now().Add(c.server.options.LoginTimeout)

	t, encrypted := c.nc.(*tls.Conn)
	if !encrypted {
		return nil
	}

	if err := c.setReadTimeout(c.server.options.LoginTimeout); err != nil {
		return err
	}
	c.nc.SetWriteDeadline(c.loginDeadline)

	if err := c.runHandshake(t); err != nil {
		if errors.Is(err, net.ErrClosed) { // the server has closed the connection, and logged the reason
			return err
		}
		if err != io.EOF && !isReset(err) { // a port probe is not a failed handshake
			session.OnTLSFailure()
		}
		return handshakeError(err)
	}

	if err := session.OnTLSHandshake(t.ConnectionState()); err != nil {
		return authError{err}
	}

	// The writer sets a deadline per response. Later writes by TLS itself must not hit the login
	// deadline.
	c.nc.SetWriteDeadline(time.Time{})

	c.state.From.Principal = session.Principal()
	c.server.preauthConns.Advance(c)
	c.leavePreauthIfAuthenticated()
	return nil
}

// runHandshake performs the TLS handshake, including its waits for a slot, until the login
// deadline.
func (c *conn) runHandshake(t *tls.Conn) error {
	// The socket's deadlines do not interrupt a wait for a slot.
	timeout := time.AfterFunc(time.Until(c.loginDeadline),
		panics.Guard(componentName, c.server.options.Fatal, c.scheduledHandshake.End))

	err := t.Handshake()
	timedOut := !timeout.Stop()
	c.scheduledHandshake.End()
	c.handshakeConn.finish()

	if timedOut && errors.Is(err, net.ErrClosed) {
		c.unavailable.Store(true) // the node was too busy, so the client must retry
		return os.ErrDeadlineExceeded
	}
	return err
}

// isLoginStep reports whether a request advances the first login of the connection. The session
// fails if a client repeats such a request, whereas it can repeat ApiVersions.
func (c *conn) isLoginStep(key kmsg.Key) bool {
	return !c.state.Session.IsAuthenticated() && (key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate)
}

// beginLoginStep protects the connection from eviction while the server handles a SASL message. The
// caller must then call end, after which the client must send its next message.
func (c *conn) beginLoginStep() (end func()) {
	c.server.preauthConns.BeginServerWork(c)
	return func() { c.server.preauthConns.Advance(c) }
}

// probeDisconnect reports whether the client has closed the connection and left no unread data. It consumes no
// input and must run on the reader goroutine.
func (c *conn) probeDisconnect() bool {
	err := c.setReadTimeout(time.Millisecond) // an expired deadline would prevent the read
	if err == nil {
		_, err = c.in.Peek(1)
	}
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

// leavePreauthIfAuthenticated removes an authenticated connection from the pre-authentication
// limiter and charges it to its principal.
func (c *conn) leavePreauthIfAuthenticated() {
	if !c.state.Session.IsAuthenticated() {
		return
	}

	c.server.preauthConns.Remove(c)
	if !c.authenticated {
		c.server.assignToPrincipal(c)
	}
}

// isLoginTimeout reports whether err is a read timeout of an unauthenticated client. It excludes
// shutdown, which also interrupts reads with a deadline.
func (c *conn) isLoginTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) && !c.state.Session.IsAuthenticated() && !c.server.isStopping()
}

// pendingAuthStep names the authentication step that the client has not completed.
func (c *conn) pendingAuthStep() string {
	if t, encrypted := c.nc.(*tls.Conn); encrypted && !t.ConnectionState().HandshakeComplete {
		return "TLS handshake"
	}
	return "SASL authentication"
}

// handshakeError classifies a TLS handshake failure and adds a diagnostic for common causes.
func handshakeError(err error) error {
	if header := (tls.RecordHeaderError{}); errors.As(err, &header) {
		if s := detectWrongProtocol(header.RecordHeader[:4]); s != "" {
			return &wrongProtocolError{message: s}
		}
		return &wrongProtocolError{
			message: "received plaintext on a TLS listener: set the client's security.protocol to SSL or SASL_SSL",
		}
	}

	if isConnectionError(err) || err == io.EOF || errors.Is(err, errStopped) {
		return err
	}
	return authError{fmt.Errorf("TLS handshake failed: %w", err)}
}

// currentBudget returns the request budget for the connection's authentication state.
func (c *conn) currentBudget() *requestBudget {
	if c.state.Session.IsAuthenticated() {
		return c.server.budget
	}
	return c.server.preauthBudget
}

// maxRequestBytes returns the current request size limit, which can be lower during authentication.
func (c *conn) maxRequestBytes() int {
	if c.state.Session.IsAuthenticating() {
		if l := c.server.options.Security.Listener(c.listener); l.MaxBytes > 0 {
			return min(l.MaxBytes, c.server.options.MaxRequestBytes)
		}
	}
	return c.server.options.MaxRequestBytes
}

// checkRequestAllowed returns an authError if the session state does not permit the request's API.
func (c *conn) checkRequestAllowed(h protocol.Header) error {
	if c.state.Session == nil {
		return nil
	}
	if err := c.state.Session.CheckRequest(h.Key.Int16()); err != nil {
		return authError{err}
	}
	return nil
}

// checkSession runs after each request and returns an authError if authentication has failed.
func (c *conn) checkSession() error {
	session := c.state.Session
	if session == nil {
		return nil
	}

	if err := session.Err(); err != nil {
		return authError{err}
	}
	c.leavePreauthIfAuthenticated()
	return nil
}

// exchangeRawSASLToken reads and responds to a SASL token without Kafka request headers, as used
// after SaslHandshake v0.
func (c *conn) exchangeRawSASLToken() error {
	var size [sizePrefixBytes]byte
	if err := c.setReadTimeout(c.server.options.StallTimeout); err != nil {
		return err
	}
	if _, err := io.ReadFull(c.in, size[:]); err != nil {
		return wrapIncomplete(err)
	}

	n := int32(binary.BigEndian.Uint32(size[:]))
	if n < 0 || int(n) > c.maxRequestBytes() {
		return authError{fmt.Errorf("invalid SASL token size: got %d bytes, maximum is %d", n, c.maxRequestBytes())}
	}

	grant := &requestGrant{budget: c.currentBudget(), tenant: c.tenant, onTooSlow: c.closeSlow}
	defer grant.release()
	grant.budget.beginReceive(grant)
	if err := c.acquireMemory(grant, int(n)); err != nil {
		return err
	}

	token := make([]byte, n)
	if _, err := io.ReadFull(&progressReader{c: c, grant: grant}, token); err != nil {
		return wrapIncomplete(err)
	}
	grant.budget.endReceive(grant)

	endStep := c.beginLoginStep()
	response, err := c.state.Session.Authenticate(token)
	endStep()
	if err != nil || response.Err != nil {
		c.server.sleepUntil(time.Now().Add(response.Delay), c.closed, c.server.stopping)
		return c.checkSession() // v0 reports failure only by closing the connection
	}

	c.state.From.Principal = c.state.Session.Principal()
	c.state.From.Groups = c.state.Session.Groups()

	frame := binary.BigEndian.AppendUint32(nil, uint32(len(response.Token)))
	frame = append(frame, response.Token...)
	c.nc.SetWriteDeadline(time.Now().Add(c.server.options.StallTimeout))
	if _, err := c.nc.Write(frame); err != nil {
		return wrapIncomplete(err)
	}
	return c.checkSession()
}

// sendCloseNotify sends the TLS close_notify alert on an encrypted connection.
func (c *conn) sendCloseNotify() {
	if t, encrypted := c.nc.(*tls.Conn); encrypted {
		_ = t.CloseWrite() // the client may have disconnected or never completed the handshake
	}
}
