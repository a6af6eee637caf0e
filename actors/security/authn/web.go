package authn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// WebListener is the name that settings have for HTTP: listener.name.https.ssl.keystore.location
// and so on.
const WebListener = "HTTPS"

// Web is how people and programs prove over HTTP who they are: as on a listener for clients. All
// methods are safe for any goroutine.
type Web struct {
	TLS *tls.Config // nil if connections are not encrypted

	listener *Listener
	holds    func(user, password string) bool
}

// Web returns how it is done on this node.
func (s *Security) Web() *Web { return s.web }

// openWeb makes it.
func (s *Security) openWeb(encrypted bool) error {
	in := listenerSettings{s.settings, WebListener}
	l := &Listener{Name: WebListener, security: s}
	if encrypted {
		if err := l.configureTLS(in); err != nil {
			return err
		}
	}
	holds, err := l.newPasswordVerifier(in)
	s.web = &Web{l.TLS, l, holds}
	return err
}

// Password returns whose a password is: those of SCRAM and PLAIN count. It waits for its turn
// until ctx ends.
func (w *Web) Password(ctx context.Context, from netip.Addr, user, password string) (authz.Principal, error) {
	if !passwordCheckSlots.Take(from, ctx.Done()) {
		return authz.Anonymous, errClientDisconnected
	}
	defer passwordCheckSlots.Give()
	now, attempts := w.listener.security.options.Now(), &w.listener.security.loginLimiter
	if !attempts.allowAttempt(from, user, now) {
		w.count("BASIC", "refused")
		return authz.Anonymous, errTooMany
	}
	if user == "" || len(user) > sasl.MaxUserNameBytes || !w.holds(user, password) {
		attempts.recordFailure(from, user, now)
		w.count("BASIC", "refused")
		return authz.Anonymous, sasl.ErrCredentials
	}
	attempts.recordSuccess(from, user, now)
	w.count("BASIC", "ok")
	return authz.Principal{Type: authz.Anonymous.Type, Name: user}, nil
}

// Certificate returns whose a certificate is, by ssl.principal.mapping.rules.
func (w *Web) Certificate(c *x509.Certificate) (authz.Principal, error) {
	name, err := formatSubject(c.RawSubject)
	if err == nil {
		name, err = w.listener.rules.apply(name)
	}
	if err != nil {
		w.count("TLS", "refused")
		return authz.Anonymous, fmt.Errorf("the certificate of %.200s says nobody: %w", c.Subject, err)
	}
	w.count("TLS", "ok")
	return authz.Principal{Type: authz.Anonymous.Type, Name: name}, nil
}

func (w *Web) count(by, result string) {
	w.listener.security.recordOutcome(Outcome{WebListener, by, result})
}
