package authn

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// Session is one connection's client on its way to be known, and after. It belongs to the goroutine
// that reads the connection.
type Session struct {
	of   *Listener
	from netip.Addr
	gone <-chan struct{} // closed when the connection is

	principal authz.Principal
	known     bool      // who the client is
	token     string    // the id of the delegation token that it is known by; empty: by none
	stored    bool      // its user had a password in the cluster when it logged in
	expires   time.Time // when it is to log in again; zero: never
	mechanism string    // by which it logs in, or has; empty before
	exchange  sasl.Exchange
	claimed   string // who it says that it is in this exchange; empty before its first token
	raw       bool   // its tokens come without a request around them (SaslHandshake v0)
	refused   error  // nothing more is taken from it
}

// Open begins the session of a connection. Nothing of it waits any longer once gone is closed.
func (l *Listener) Open(from netip.Addr, gone <-chan struct{}) *Session {
	return &Session{of: l, from: from, gone: gone, principal: authz.Anonymous}
}

// Principal is who the client is.
func (s *Session) Principal() authz.Principal { return s.principal }

// Known reports whether the client has proved who it is. nil is a session where nobody is asked.
func (s *Session) Known() bool { return s == nil || s.known }

// LoggingIn reports whether the client is not known yet, or has begun to renew its login. What it
// sends then is for the mechanisms, which are made for Listener.MaxBytes.
func (s *Session) LoggingIn() bool { return s != nil && (!s.known || s.exchange != nil) }

// MayHaveTokens reports whether the client may ask for delegation tokens and change them: it has
// proved who it is, and not by such a token. A user that was deleted since may not, or they would
// come back by one.
func (s *Session) MayHaveTokens() bool {
	if s == nil || !s.known || s.token != "" || s.stored && !s.of.security.hasScramUser(s.principal.Name) {
		return false
	}
	return s.of.Protocol.SASL() || s.principal != authz.Anonymous
}

// Refused says why the connection is to end; nil if it is not.
func (s *Session) Refused() error { return s.refused }

// Raw reports whether what comes next is a token and not a request.
func (s *Session) Raw() bool { return s.raw && s.exchange != nil }

// Encrypted takes the end of the TLS handshake. Where there is no SASL the certificate says who the
// client is, or nobody does.
func (s *Session) Encrypted(c tls.ConnectionState) error {
	if s.of.Protocol.SASL() {
		return nil
	}
	if len(c.PeerCertificates) > 0 {
		name, err := formatSubject(c.PeerCertificates[0].RawSubject)
		if err == nil {
			name, err = s.of.rules.apply(name)
		}
		if err != nil {
			return s.refuse("TLS", fmt.Errorf("the certificate of %.200s says nobody: %w", c.PeerCertificates[0].Subject, err))
		}
		s.principal.Name = name
	}
	s.known = true
	s.count("TLS", "ok")
	return nil
}

// NotEncrypted takes a TLS handshake that failed.
func (s *Session) NotEncrypted() { s.count("TLS", "refused") }

// Admits returns an error for a request that the client may not send now.
func (s *Session) Admits(key int16) error {
	login := key == kmsg.SASLHandshake.Int16() || key == kmsg.SASLAuthenticate.Int16()
	switch {
	case s.refused != nil:
		return s.refused
	case login && s.of.Protocol.SASL():
		return nil
	case !s.known && key == kmsg.ApiVersions.Int16(): // an ended login would stay by it
		return nil
	case !s.known:
		return fmt.Errorf("it sent %s before it has logged in: set the client's security.protocol to %s", kmsg.NameForKey(key), s.of.Protocol)
	case !s.expires.IsZero() && s.of.security.options.Now().After(s.expires):
		return errors.New("its login has expired, and it has not logged in again")
	case s.token != "":
		if _, ok := s.of.security.delegationTokens.lookupValid(s.token); !ok {
			return errors.New("the delegation token that it has logged in by has ended")
		}
	}
	return nil
}

// Handshake takes the name of the mechanism that the client wants to log in by, and returns those
// that there are.
func (s *Session) Handshake(mechanism string, version int16) ([]string, *kerr.Error) {
	if !s.of.Protocol.SASL() || s.exchange != nil {
		s.refused = errors.New("it asked for a mechanism of SASL out of order")
		return []string{}, kerr.IllegalSaslState
	}
	m := s.of.findMechanism(mechanism)
	if m == nil || s.known && mechanism != s.mechanism {
		_ = s.refuse("SASL", fmt.Errorf("it asked for the mechanism %.30q: there are %v, and a login is renewed by the one it was made by", mechanism, s.of.Mechanisms()))
		return s.of.Mechanisms(), kerr.UnsupportedSaslMechanism
	}
	exchange, err := m.newExchange()
	if err != nil {
		s.refused = err
		return s.of.Mechanisms(), kerr.UnsupportedSaslMechanism
	}
	s.mechanism, s.exchange, s.raw, s.claimed = mechanism, exchange, version == 0, ""
	return s.of.Mechanisms(), nil
}

// Answer is what a client is answered to a token.
type Answer struct {
	Token    []byte
	Err      *protocol.Error // why it is refused; nil if it is not
	Delay    time.Duration   // how long the answer is held
	Lifetime time.Duration   // after which the client is to log in again; 0: never
}

// errTooMany ends a connection without an answer: that is for the client to try again.
var errTooMany = errors.New("too many logins as its user, or from its address, have failed: nobody has looked at this one")

// Authenticate takes a token. It returns an error if the connection is to end without an answer.
func (s *Session) Authenticate(token []byte) (Answer, error) {
	if s.exchange == nil {
		s.refused = errors.New("it sent a token of SASL out of order")
		return Answer{Err: protocol.Errorf(kerr.IllegalSaslState, "a SaslHandshake comes first")}, nil
	}
	if s.mechanism == sasl.NamePlain {
		if !passwordCheckSlots.Take(s.from, s.gone) {
			return Answer{}, s.refuse(s.mechanism, errClientDisconnected)
		}
		defer passwordCheckSlots.Give()
	}
	return s.step(token)
}

// step takes a token of an exchange that has begun.
func (s *Session) step(token []byte) (Answer, error) {
	now, attempts := s.of.security.options.Now(), &s.of.security.loginLimiter
	if s.claimed == "" {
		s.claimed = sasl.ClaimedUser(s.mechanism, token)
	}
	if s.claimed != "" && !attempts.allowAttempt(s.from, s.claimed, now) {
		return Answer{}, s.refuse(s.mechanism, errTooMany)
	}
	response, outcome, err := s.exchange.Step(token)
	if err != nil && s.claimed != "" { // nobody guesses a signature
		attempts.recordFailure(s.from, s.claimed, now)
	}
	switch {
	case err == nil && outcome == nil:
		return Answer{Token: response}, nil
	case err == nil:
		err = s.login(outcome, now)
	}
	s.exchange = nil
	if err != nil {
		_ = s.refuse(s.mechanism, s.told(err))
		return Answer{Delay: s.of.failureDelay, Err: protocol.Errorf(kerr.SaslAuthenticationFailed, "Authentication failed by %s: %s", s.mechanism, public(err))}, nil
	}
	attempts.recordSuccess(s.from, s.claimed, now)
	s.count(s.mechanism, "ok")
	a := Answer{Token: response}
	if !s.expires.IsZero() {
		a.Lifetime = max(s.expires.Sub(now), time.Millisecond)
	}
	return a, nil
}

// login notes who the client is, which it may not change.
func (s *Session) login(o *sasl.Identity, now time.Time) error {
	if s.known && o.User != s.principal.Name {
		return &sasl.AuthError{User: o.User, Err: fmt.Errorf("it was %s before, and a login is renewed by the same user", s.principal)}
	}
	s.principal.Name, s.known, s.token = o.User, true, o.Token
	s.stored = s.of.security.hasScramUser(o.User)
	s.expires = o.Expires
	if life := s.of.maxSessionLifetime; life > 0 && (s.expires.IsZero() || now.Add(life).Before(s.expires)) {
		s.expires = now.Add(life)
	}
	return nil
}

// told is an error for the log, with the user that the client claims to be.
func (s *Session) told(err error) error {
	user := ""
	if r := (*sasl.AuthError)(nil); errors.As(err, &r) {
		user = fmt.Sprintf(" as %.100q", r.User)
	}
	return fmt.Errorf("it could not log in%s by %s: %w", user, s.mechanism, err)
}

// public is what the client is told of an error: its own mistakes, and nothing of users or tokens.
func public(err error) string {
	if errors.Is(err, sasl.ErrCredentials) || errors.As(err, new(*sasl.AuthError)) {
		return sasl.ErrCredentials.Error()
	}
	return err.Error()
}

// refuse notes that nothing more is taken from the client, and why.
func (s *Session) refuse(by string, err error) error {
	s.refused = err
	s.count(by, "refused")
	return err
}

func (s *Session) count(by, result string) {
	s.of.security.recordOutcome(Outcome{s.of.Name, by, result})
}
