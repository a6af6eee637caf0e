package server

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/troupe-mq/troupe/protocol"
)

// Limits on the lifetime, number and combined request memory of unauthenticated connections on
// listeners that require authentication. The memory is separate from the main budget. At the
// connection limit, the address with the most connections loses one, since legitimate clients
// authenticate quickly. The first two constants are Options defaults.
const (
	defaultLoginTimeout       = 30 * time.Second
	defaultMaxUnauthenticated = 4096
	preauthBudgetBytes        = 16 << 20
)

// authError ends a connection because authentication failed or is missing. Pending responses are
// still sent so that the client learns the cause.
type authError struct{ error }

func (e authError) Unwrap() error { return e.error }

// beginAuthentication registers the connection as unauthenticated, starts the login timeout and
// performs the TLS handshake, if any.
func (c *conn) beginAuthentication() error {
	session := c.state.Session
	if session == nil {
		return nil
	}

	if evicted, full := c.server.preauthConns.Add(c, c.state.From.Host); full {
		evicted.close()
		c.server.metrics.rejected.Add(1)
		c.server.log.warn("evicted unauthenticated client: too many unauthenticated connections",
			"client", evicted.nc.RemoteAddr(), "listener", evicted.listener,
			"limit", c.server.options.MaxUnauthenticated)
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

	err := t.Handshake()
	c.scheduledHandshake.End()
	c.handshakeConn.finish()
	if err != nil {
		if err != io.EOF { // a port probe is not a failed handshake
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
	c.leavePreauthIfAuthenticated()
	return nil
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
	if _, err := io.ReadFull(progressReader{c: c, grant: grant}, token); err != nil {
		return wrapIncomplete(err)
	}
	grant.budget.endReceive(grant)

	response, err := c.state.Session.Authenticate(token)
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
