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

// What connections may take whose clients have not proved who they are, on listeners that ask for
// it: time, number, and bytes of requests on all of them together, apart from everybody else's. If
// there are too many, an address makes room that has most of them: who can log in does so within
// moments. The first two are defaults of Options.
const (
	loginTimeout  = 30 * time.Second
	mostStrangers = 4096
	strangerBytes = 16 << 20
)

// refused is the end of a connection over who its client is, or is not. Answers under way still
// leave: they tell the client.
type refused struct{ error }

func (r refused) Unwrap() error { return r.error }

// meet has the client prove who it is, as far as TLS does that.
func (c *conn) meet() error {
	session := c.state.Session
	if session == nil {
		return nil
	}
	if out, full := c.server.lobby.Enter(c, c.state.From.Host); full {
		out.close()
		c.server.meters.turnedAway.Add(1)
		c.server.log.warn("a client that had not logged in was closed for others that want to", "client", out.nc.RemoteAddr(), "listener", out.listener, "most", c.server.options.MaxStrangers)
	}
	c.login = time.Now().Add(c.server.options.LoginTimeout)
	t, encrypted := c.nc.(*tls.Conn)
	if !encrypted {
		return nil
	}
	if err := c.within(c.server.options.LoginTimeout); err != nil {
		return err
	}
	c.nc.SetWriteDeadline(c.login)
	err := t.Handshake()
	c.inTurn.End()
	c.below.end()
	if err != nil {
		if err != io.EOF { // who only looks whether somebody listens is no client
			session.NotEncrypted()
		}
		return handshakeError(err)
	}
	if err := session.Encrypted(t.ConnectionState()); err != nil {
		return refused{err}
	}
	// the writer sets one for each answer; what TLS itself writes later must not meet this one
	c.nc.SetWriteDeadline(time.Time{})
	c.state.From.Principal = session.Principal()
	c.met()
	return nil
}

// met notes that the client is known, if it is.
func (c *conn) met() {
	if c.state.Session.Known() {
		c.server.lobby.Leave(c)
	}
}

// tooLate reports whether reading ended because the time of a client was over that is not known
// yet. A server that stops ends reading by a deadline too, which is no client's fault.
func (c *conn) tooLate(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) && !c.state.Session.Known() && !c.server.isStopping()
}

// awaited is what a client that is not known has yet to do.
func (c *conn) awaited() string {
	if t, encrypted := c.nc.(*tls.Conn); encrypted && !t.ConnectionState().HandshakeComplete {
		return "the TLS handshake"
	}
	return "a login by SASL"
}

// handshakeError says in words what is wrong with most clients whose TLS handshake fails.
func handshakeError(err error) error {
	if header := (tls.RecordHeaderError{}); errors.As(err, &header) {
		if s := strange(header.RecordHeader[:4]); s != "" {
			return &stranger{s}
		}
		return &stranger{"it does not speak TLS, and this listener does: set the client's security.protocol to SSL or SASL_SSL"}
	}
	if ended(err) || err == io.EOF || errors.Is(err, errStopped) {
		return err
	}
	return refused{fmt.Errorf("the TLS handshake failed: %w", err)}
}

// budget is what the connection's requests are counted in.
func (c *conn) budget() *budget {
	if c.state.Session.Known() {
		return c.server.budget
	}
	return c.server.strangersBudget
}

// largest is the largest request that the client may send now.
func (c *conn) largest() int {
	if c.state.Session.LoggingIn() {
		if l := c.server.options.Security.Listener(c.listener); l.MaxBytes > 0 {
			return min(l.MaxBytes, c.server.options.MaxRequestBytes)
		}
	}
	return c.server.options.MaxRequestBytes
}

// admit looks whether the client may send a request of a kind now.
func (c *conn) admit(h protocol.Header) error {
	if c.state.Session == nil {
		return nil
	}
	if err := c.state.Session.Admits(h.Key.Int16()); err != nil {
		return refused{err}
	}
	return nil
}

// seen looks what a request has made of the session.
func (c *conn) seen() error {
	session := c.state.Session
	if session == nil {
		return nil
	}
	if err := session.Refused(); err != nil {
		return refused{err}
	}
	c.met()
	return nil
}

// token reads a token of SASL that comes without a request around it (SaslHandshake v0), and has it
// answered likewise.
func (c *conn) token() error {
	var size [4]byte
	if err := c.within(c.server.options.StallTimeout); err != nil {
		return err
	}
	if _, err := io.ReadFull(c.in, size[:]); err != nil {
		return begun(err)
	}
	n := int32(binary.BigEndian.Uint32(size[:]))
	if n < 0 || int(n) > c.largest() {
		return refused{fmt.Errorf("it sent a token of %d bytes, at most %d", n, c.largest())}
	}
	held := &claim{budget: c.budget(), slow: c.closeSlow}
	defer held.giveBack()
	held.budget.begin(held)
	if err := c.take(held, int(n)); err != nil {
		return err
	}
	token := make([]byte, n)
	if _, err := io.ReadFull(steady{c, held}, token); err != nil {
		return begun(err)
	}
	held.budget.arrivedWhole(held)
	answer, err := c.state.Session.Authenticate(token)
	if err != nil || answer.Err != nil {
		c.server.passes(time.Now().Add(answer.Delay), c.closed, c.server.stopping)
		return c.seen() // such a client is told by the end of the connection
	}
	c.state.From.Principal = c.state.Session.Principal()
	c.nc.SetWriteDeadline(time.Now().Add(c.server.options.StallTimeout))
	if _, err := c.nc.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(answer.Token))), answer.Token...)); err != nil {
		return begun(err)
	}
	return c.seen()
}

// farewell tells a client over TLS that the connection ends as it should.
func (c *conn) farewell() {
	if t, encrypted := c.nc.(*tls.Conn); encrypted {
		_ = t.CloseWrite() // it may be gone, or never have come so far
	}
}
