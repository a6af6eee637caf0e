package authn

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// WebListener is the listener name in HTTP settings, as in
// listener.name.https.ssl.keystore.location.
const WebListener = "HTTPS"

// Web authenticates HTTP clients with the same credentials as Kafka listeners. It is safe for
// concurrent use.
type Web struct {
	TLS     *tls.Config    // nil if connections are not encrypted
	Proxies []netip.Prefix // see Security.Proxies

	listener       *Listener
	verifyPassword passwordVerifier
}

// Web returns the node's HTTP authenticator.
func (s *Security) Web() *Web { return s.web }

// configureWeb creates the HTTP authenticator, with TLS if encrypted is set.
func (s *Security) configureWeb(encrypted bool) error {
	in := s.settingsOf(WebListener)
	l := &Listener{Name: WebListener, security: s}
	if encrypted {
		if err := l.configureTLS(in); err != nil {
			return err
		}
	}

	in, err := in.withJAASFile(WebListener)
	if err != nil {
		return err
	}

	verify, err := l.newPasswordVerifier(in)
	s.web = &Web{TLS: l.TLS, Proxies: s.Proxies(WebListener), listener: l, verifyPassword: verify}
	return err
}

// AuthenticatePassword verifies the password of a SCRAM or PLAIN user and returns the principal. It
// waits for the login limiter until ctx is canceled.
func (w *Web) AuthenticatePassword(
	ctx context.Context, from netip.Addr, user, password string,
) (authz.Principal, error) {
	clock := w.listener.security.options.Now
	attempts := &w.listener.security.loginLimiter

	attempt := loginAttempt{from: from, user: user, needsSlot: true, now: clock, cancel: ctx.Done()}
	release, err := attempts.admit(attempt)
	if err != nil {
		w.recordOutcome("BASIC", "refused")
		return authz.Anonymous, err
	}
	defer release()

	now := clock()
	if user == "" || len(user) > sasl.MaxUserNameBytes || w.verifyPassword(user, password) == nil {
		attempts.recordFailure(from, user, now)
		w.recordOutcome("BASIC", "refused")
		return authz.Anonymous, sasl.ErrCredentials
	}

	attempts.recordSuccess(from, user, now)
	w.recordOutcome("BASIC", "ok")
	return authz.Principal{Type: authz.Anonymous.Type, Name: user}, nil
}

// AuthenticateBearer returns the principal and groups of an OAuth token that any Kafka listener
// accepts. It consults every listener, so that a listener without a groups claim cannot hide a
// group's denials. It returns sasl.ErrUnavailable if a retry could succeed.
func (w *Web) AuthenticateBearer(token string) (authz.Principal, authz.Groups, error) {
	var user string
	var groups authz.Groups
	var outage error
	err := errors.New("no listener enables OAUTHBEARER")
	for _, v := range w.listener.security.jwtVerifiers {
		// Once the user is known, only a listener with a groups claim can change the result.
		if user != "" && v.groups.name == "" {
			continue
		}

		var identity sasl.Identity
		identity, err = v.verify(token)
		isUnavailable := errors.Is(err, sasl.ErrUnavailable)
		if isUnavailable {
			outage = err
		}

		// If the token's groups are unknown, reject it even if another listener accepted it.
		if errors.Is(err, errGroupsClaim) || (isUnavailable && v.groups.name != "") {
			user = ""
			break
		}

		user = cmp.Or(user, identity.User)
		if identity.Groups != nil {
			groups += authz.Groups(*identity.Groups)
		}
	}

	if user == "" {
		w.recordOutcome(sasl.NameOAuthBearer, "refused")
		return authz.Anonymous, "", cmp.Or(outage, err)
	}

	w.recordOutcome(sasl.NameOAuthBearer, "ok")
	return authz.Principal{Type: authz.Anonymous.Type, Name: user}, groups, nil
}

// DelegationOwner returns the owner of a delegation token, and whether the token and its base64
// secret are valid. The secret is too long to guess, so attempts are not limited.
func (w *Web) DelegationOwner(id, secret string) (authz.Principal, bool) {
	tokens := w.listener.security.delegationTokens
	want := base64.StdEncoding.EncodeToString(DelegationSecret(tokens.key, id))
	if tokens.key == "" || !hmac.Equal([]byte(secret), []byte(want)) {
		return authz.Anonymous, false
	}

	t, valid := tokens.lookupValid(id)
	owner, err := authz.ParsePrincipal(t.Owner)
	return owner, valid && err == nil
}

// AuthenticateCertificate maps a verified certificate to a principal using
// ssl.principal.mapping.rules.
func (w *Web) AuthenticateCertificate(c *x509.Certificate) (authz.Principal, error) {
	name, err := w.listener.mapSubject(c.RawSubject)
	if err != nil {
		w.recordOutcome("TLS", "refused")
		return authz.Anonymous, fmt.Errorf("map certificate subject %.200s to a principal: %w", c.Subject, err)
	}

	w.recordOutcome("TLS", "ok")
	return authz.Principal{Type: authz.Anonymous.Type, Name: name}, nil
}

func (w *Web) recordOutcome(method, result string) {
	w.listener.security.recordOutcome(Outcome{Listener: WebListener, Mechanism: method, Result: result})
}
