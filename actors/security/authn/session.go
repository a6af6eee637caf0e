package authn

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// Session is the authentication state of one connection. It is owned by the connection's reader
// goroutine.
type Session struct {
	listener *Listener
	from     netip.Addr
	closed   <-chan struct{} // closed when the connection closes

	isDisconnected func() bool // optional; see SetDisconnectProbe

	principal     authz.Principal
	groups        *string   // see sasl.Identity
	authenticated bool      // principal has been verified
	token         string    // ID of the delegation token used to log in, if any
	expires       time.Time // reauthentication deadline; zero means none
	mechanism     string    // SASL mechanism; empty before the handshake
	exchange      sasl.Exchange
	claimedUser   string // unverified user name in the current exchange; empty before the first token
	raw           bool   // tokens have no Kafka request header (SaslHandshake v0)
	err           error  // if set, all further requests are rejected

	account     atomic.Pointer[accountCheck] // of the latest login; nil without SASL authentication
	nextAccount *accountCheck                // set by the current exchange

	trust atomic.Pointer[certs.ClientTrust] // nil without a client certificate
}

// NewSession creates the session of a connection. Closing closed interrupts its blocking calls.
func (l *Listener) NewSession(from netip.Addr, closed <-chan struct{}) *Session {
	return &Session{listener: l, from: from, closed: closed, principal: authz.Anonymous}
}

// SetDisconnectProbe sets a function that reports whether the client has disconnected. Authenticate calls it
// before it verifies a rate-limited login, so that an abandoned attempt does not delay later ones.
func (s *Session) SetDisconnectProbe(probe func() bool) { s.isDisconnected = probe }

// Principal returns the client's principal, which is anonymous before authentication.
func (s *Session) Principal() authz.Principal { return s.principal }

// Groups returns the client's groups as of its latest authentication.
func (s *Session) Groups() authz.Groups {
	if s.groups == nil {
		return ""
	}
	return authz.Groups(*s.groups)
}

// IsAuthenticated reports whether authentication has completed. It returns true for a nil Session,
// which requires none.
func (s *Session) IsAuthenticated() bool { return s == nil || s.authenticated }

// Mechanism returns the SASL mechanism of the login, "mTLS" for a client certificate, or "" if the
// client is anonymous. s may be nil.
func (s *Session) Mechanism() string {
	switch {
	case s == nil || !s.authenticated || s.principal == authz.Anonymous:
		return ""
	case s.mechanism == "":
		return "mTLS"
	}
	return s.mechanism
}

// IsAuthenticating reports whether the client is unauthenticated or is reauthenticating.
// Listener.MaxBytes limits its input in that state.
func (s *Session) IsAuthenticating() bool { return s != nil && (!s.authenticated || s.exchange != nil) }

// AbortExchange fails a SASL exchange that another request interrupted, so that the connection closes after the
// response. It returns false if no exchange is in progress. s may be nil.
func (s *Session) AbortExchange() bool {
	if s == nil || s.exchange == nil {
		return false
	}
	s.err = errors.New("unexpected request after SaslHandshake: expected SaslAuthenticate")
	return true
}

// CanManageTokens reports whether the client may create or modify delegation tokens. It must have
// authenticated without a delegation token. A user deleted since login is denied, because a token
// would restore access. So is a user who can have groups, because a token would escape their
// denials.
func (s *Session) CanManageTokens() bool {
	if s == nil || !s.authenticated {
		return false
	}

	usedDelegationToken := s.token != ""
	canHaveGroups := s.groups != nil
	if usedDelegationToken || canHaveGroups || s.CheckRevoked() != nil {
		return false
	}

	// A TLS client without a certificate counts as authenticated, but has no identity to delegate.
	return s.listener.Protocol.SASL() || s.principal != authz.Anonymous
}

// Err returns the error that requires closing the connection, or nil.
func (s *Session) Err() error { return s.err }

// ExpectsRawToken reports whether the next frame is a raw SASL token rather than a request.
func (s *Session) ExpectsRawToken() bool { return s.raw && s.exchange != nil }

// OnTLSHandshake handles a completed TLS handshake. Without SASL, it derives the principal from the
// client certificate. A client without a certificate stays anonymous.
func (s *Session) OnTLSHandshake(c tls.ConnectionState) error {
	s.trust.Store(certs.NewClientTrust(s.listener.TLS, c))
	if s.listener.Protocol.SASL() {
		return nil
	}

	if len(c.PeerCertificates) > 0 {
		name, err := s.listener.mapSubject(c.PeerCertificates[0].RawSubject)
		if err != nil {
			return s.reject("TLS", fmt.Errorf("map certificate subject %.200s to a principal: %w",
				c.PeerCertificates[0].Subject, err))
		}
		s.principal.Name = name
	}

	s.authenticated = true
	s.recordOutcome("TLS", "ok")
	return nil
}

// OnTLSFailure counts a failed TLS handshake.
func (s *Session) OnTLSFailure() { s.recordOutcome("TLS", "refused") }

// CheckRequest returns an error if the session state does not permit the API key.
func (s *Session) CheckRequest(key int16) error {
	isLoginRequest := key == kmsg.SASLHandshake.Int16() || key == kmsg.SASLAuthenticate.Int16()
	switch {
	case s.err != nil:
		return s.err
	case isLoginRequest && s.listener.Protocol.SASL():
		return nil
	case !s.authenticated && key == kmsg.ApiVersions.Int16(): // must not keep an expired session alive
		return nil
	case !s.authenticated:
		return fmt.Errorf("received %s before authentication: set the client's security.protocol to %s",
			kmsg.NameForKey(key), s.listener.Protocol)
	case !s.expires.IsZero() && s.listener.security.options.Now().After(s.expires):
		return errors.New("session expired without reauthentication")
	}
	return s.CheckRevoked()
}

// CheckMechanism returns an error if no login with the mechanism can be verified yet. The caller
// must then close the connection instead of calling Handshake, because KafkaJS takes any later
// failure for a wrong token.
func (s *Session) CheckMechanism(mechanism string) error {
	if mechanism == sasl.NameOAuthBearer && s.listener.lacksKeys() {
		return s.reject(mechanism, errKeysUnavailable)
	}
	return nil
}

// Handshake handles SaslHandshake. It starts an exchange for the requested mechanism and returns
// the enabled mechanisms.
func (s *Session) Handshake(mechanism string, version int16) ([]string, *kerr.Error) {
	if !s.listener.Protocol.SASL() || s.exchange != nil {
		s.err = errors.New("unexpected SaslHandshake: SASL is disabled or an exchange is in progress")
		return []string{}, kerr.IllegalSaslState
	}

	m := s.listener.findMechanism(mechanism)
	changesMechanism := s.authenticated && mechanism != s.mechanism
	if m == nil || changesMechanism {
		_ = s.reject("SASL",
			fmt.Errorf("cannot use SASL mechanism %.30q: enabled mechanisms are %v, and reauthentication "+
				"must use the original mechanism", mechanism, s.listener.Mechanisms()))
		return s.listener.Mechanisms(), kerr.UnsupportedSaslMechanism
	}

	s.nextAccount = new(accountCheck)
	exchange, err := m.newExchange(s.nextAccount)
	if err != nil {
		s.err = err
		return s.listener.Mechanisms(), kerr.UnsupportedSaslMechanism
	}

	s.mechanism = mechanism
	s.exchange = exchange
	s.raw = version == 0
	s.claimedUser = ""
	return s.listener.Mechanisms(), nil
}

// Response is the server's reply to a SASL token.
type Response struct {
	Token    []byte
	Err      *protocol.Error // authentication failure, or nil
	Delay    time.Duration   // delay before sending the response
	Lifetime time.Duration   // time until reauthentication is required; 0 means never
}

// errTooManyFailures closes the connection without a response, so that the client retries.
var errTooManyFailures = errors.New("too many failed logins for this user or address; credentials were not checked")

// Authenticate processes a SASL token. If it returns an error, the caller must close the connection
// without responding.
func (s *Session) Authenticate(token []byte) (Response, error) {
	if s.exchange == nil {
		s.err = errors.New("received SASL token without a preceding SaslHandshake")
		return Response{Err: protocol.Errorf(kerr.IllegalSaslState, "SaslHandshake must precede SaslAuthenticate")}, nil
	}

	isPlain := s.mechanism == sasl.NamePlain
	isFirst := s.claimedUser == ""
	if isFirst {
		s.claimedUser = sasl.ClaimedUser(s.mechanism, token)
	}
	// The first SCRAM message contains no proof. Signed tokens have no claimed user and cannot be guessed.
	checksPassword := isPlain || !isFirst
	if checksPassword {
		security := s.listener.security
		release, err := security.loginLimiter.admit(loginAttempt{
			from:           s.from,
			user:           s.claimedUser,
			needsSlot:      isPlain,
			now:            security.options.Now,
			cancel:         s.closed,
			isDisconnected: s.isDisconnected,
		})
		if err != nil {
			return Response{}, s.reject(s.mechanism, err)
		}
		defer release()
	}

	return s.step(token, checksPassword)
}

// step advances the current exchange with token and records the outcome in the login limiter.
func (s *Session) step(token []byte, checksPassword bool) (Response, error) {
	now := s.listener.security.options.Now()
	attempts := &s.listener.security.loginLimiter

	response, outcome, err := s.exchange.Step(token)
	if errors.Is(err, sasl.ErrUnavailable) {
		return Response{}, s.reject(s.mechanism, s.wrapLoginError(err))
	}
	if err != nil && checksPassword && s.claimedUser != "" {
		attempts.recordFailure(s.from, s.claimedUser, now)
	}
	switch {
	case err == nil && outcome == nil:
		return Response{Token: response}, nil
	case err == nil:
		err = s.completeLogin(outcome, now)
	}

	s.exchange = nil
	if err != nil {
		_ = s.reject(s.mechanism, s.wrapLoginError(err))
		return Response{
			Delay: s.listener.failureDelay,
			Err: protocol.Errorf(kerr.SaslAuthenticationFailed, "Authentication failed by %s: %s",
				s.mechanism, clientErrorMessage(err)),
		}, nil
	}

	attempts.recordSuccess(s.from, s.claimedUser, now)
	s.recordOutcome(s.mechanism, "ok")

	reply := Response{Token: response}
	if !s.expires.IsZero() {
		// A lifetime of zero would tell the client that the session never expires.
		reply.Lifetime = max(s.expires.Sub(now), time.Millisecond)
	}
	return reply, nil
}

// completeLogin sets the principal and session expiry. Reauthentication must not change the user.
func (s *Session) completeLogin(o *sasl.Identity, now time.Time) error {
	if s.authenticated && o.User != s.principal.Name {
		return &sasl.AuthError{
			User: o.User,
			Err:  fmt.Errorf("reauthentication must use the original principal %s", s.principal),
		}
	}

	s.principal.Name = o.User
	s.authenticated = true
	s.token = o.Token
	s.account.Store(s.nextAccount)
	s.groups = o.Groups

	// The session ends when the credential expires or after connections.max.reauth.ms, whichever is
	// first.
	s.expires = o.Expires

	life := s.listener.findMechanism(s.mechanism).maxSessionLifetime
	if life > 0 && (s.expires.IsZero() || now.Add(life).Before(s.expires)) {
		s.expires = now.Add(life)
	}
	return nil
}

// wrapLoginError adds the mechanism and claimed user name to err for logging.
func (s *Session) wrapLoginError(err error) error {
	user := ""
	if r := (*sasl.AuthError)(nil); errors.As(err, &r) {
		user = fmt.Sprintf(" as %.100q", r.User)
	}
	return fmt.Errorf("failed to authenticate%s with %s: %w", user, s.mechanism, err)
}

// clientErrorMessage returns the text sent to the client. It describes protocol errors but reveals
// nothing about users or tokens.
func clientErrorMessage(err error) string {
	if errors.Is(err, sasl.ErrCredentials) || errors.As(err, new(*sasl.AuthError)) {
		return sasl.ErrCredentials.Error()
	}
	return err.Error()
}

// reject marks the session as failed, counts the failure and returns err.
func (s *Session) reject(method string, err error) error {
	s.err = err
	s.recordOutcome(method, "refused")
	return err
}

func (s *Session) recordOutcome(method, result string) {
	s.listener.security.recordOutcome(Outcome{Listener: s.listener.Name, Mechanism: method, Result: result})
}
