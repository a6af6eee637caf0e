package authn

import (
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// Listener holds the TLS and authentication configuration of one listener.
type Listener struct {
	Name     string
	Protocol Protocol
	TLS      *tls.Config // nil if connections are not encrypted
	// MaxBytes is the maximum request size during authentication (sasl.server.max.receive.size).
	MaxBytes int

	security           *Security
	requestsClientCert bool // ssl.client.auth is requested or required
	requiresClientCert bool // ssl.client.auth is required
	rules              rules
	mechanisms         []mechanism   // in the order of the settings
	keySet             *keySet       // nil unless OAUTHBEARER uses a remote issuer
	failureDelay       time.Duration // delay before reporting a failed login
}

// An exchangeFactory starts a SASL exchange. If the exchange succeeds, it has set *account.
type exchangeFactory func(account *accountCheck) (sasl.Exchange, error)

// mechanism is an enabled SASL mechanism.
type mechanism struct {
	name               string
	newExchange        exchangeFactory
	maxSessionLifetime time.Duration // 0 means unlimited
}

func (s *Security) newListener(name string) (l *Listener, err error) {
	in := s.settingsOf(name)
	l = &Listener{Name: name, security: s}
	l.Protocol, err = ProtocolOf(name, s.settings["listener.security.protocol.map"].Text())
	if err != nil || l.Protocol == Plaintext {
		return l, err
	}

	if l.Protocol.TLS() {
		err = l.configureTLS(in)
	}
	if l.Protocol.SASL() {
		err = errors.Join(err, l.configureSASL(in))
	}
	return l, err
}

// RequiresAuthentication reports whether clients must use SASL or a client certificate.
func (l *Listener) RequiresAuthentication() bool {
	return l != nil && (l.Protocol.SASL() || l.requiresClientCert)
}

// configureTLS loads the listener's certificates, TLS options and principal mapping rules.
func (l *Listener) configureTLS(in listenerSettings) error {
	clientAuth := in.text("ssl.client.auth")
	_, isOverridden := in.override("ssl.client.auth")
	if !isOverridden && l.Protocol == SASLSSL && clientAuth != "none" {
		clientAuth = "none" // KIP-684
		l.security.options.Logger.Warn("broker-wide ssl.client.auth does not apply to SASL_SSL listeners; "+
			"use the listener setting to request client certificates",
			"setting", configdef.ListenerPrefix(l.Name)+"ssl.client.auth")
	}

	source, err := newListenerStores(l, certs.ServerOptions{
		ClientAuth: clientAuth,
		Protocols:  in.list("ssl.enabled.protocols"),
		Ciphers:    in.list("ssl.cipher.suites"),
	})
	if err != nil {
		return err
	}
	l.TLS = &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: source.configForClient}
	l.requestsClientCert = clientAuth != "none"
	l.requiresClientCert = clientAuth == "required"

	if i := source.Get(); l.security.options.Now().After(i.NotAfter) {
		l.security.options.Logger.Error("listener certificate has expired; clients cannot connect",
			"listener", l.Name, "not_after", i.NotAfter)
	}

	l.security.sources = append(l.security.sources, source)
	l.security.watched = append(l.security.watched, source)
	l.rules, err = parseRules(in.text("ssl.principal.mapping.rules"))
	return err
}

// configureSASL sets up the enabled SASL mechanisms and their limits.
func (l *Listener) configureSASL(in listenerSettings) error {
	in, err := in.withJAASFile(l.Name)
	if err != nil {
		return err
	}

	names := in.list("sasl.enabled.mechanisms")
	if len(names) == 0 {
		return errors.New("sasl.enabled.mechanisms must list at least one mechanism")
	}
	for _, name := range names {
		in := in.forMechanism(name)
		name := strings.ToUpper(name)
		newExchange, err := l.configureMechanism(in, name)
		if err != nil {
			return err
		}
		l.mechanisms = append(l.mechanisms, mechanism{
			name:               name,
			newExchange:        newExchange,
			maxSessionLifetime: in.millis("connections.max.reauth.ms"),
		})
	}

	l.MaxBytes = int(in.value("sasl.server.max.receive.size").Int())
	l.failureDelay = in.millis("connection.failed.authentication.delay.ms")
	return nil
}

func (l *Listener) configureMechanism(in listenerSettings, name string) (exchangeFactory, error) {
	switch name {
	case sasl.NamePlain:
		if !l.Protocol.TLS() {
			l.security.options.Logger.Warn(
				"SASL/PLAIN without TLS sends passwords in the clear: use a SASL_SSL listener or SCRAM-SHA-256",
				"listener", l.Name)
		}
		return l.configurePlain(in)
	case sasl.NameScramSHA256:
		return l.configureScram(sasl.ScramSHA256), nil
	case sasl.NameScramSHA512:
		return l.configureScram(sasl.ScramSHA512), nil
	case sasl.NameOAuthBearer:
		return l.configureOAuthBearer(in)
	case "GSSAPI":
		return nil, errors.New("sasl.enabled.mechanisms: GSSAPI (Kerberos) is not supported; use SCRAM-SHA-256, " +
			"SCRAM-SHA-512, PLAIN or OAUTHBEARER")
	}

	return nil, fmt.Errorf("sasl.enabled.mechanisms: unknown mechanism %q; use SCRAM-SHA-256, SCRAM-SHA-512, "+
		"PLAIN or OAUTHBEARER", name)
}

// Mechanisms returns the names of the enabled SASL mechanisms.
func (l *Listener) Mechanisms() []string {
	names := make([]string, len(l.mechanisms))
	for i, m := range l.mechanisms {
		names[i] = m.name
	}
	return names
}

func (l *Listener) findMechanism(name string) *mechanism {
	if at := slices.IndexFunc(l.mechanisms, func(m mechanism) bool { return m.name == name }); at >= 0 {
		return &l.mechanisms[at]
	}
	return nil
}

// MechanismsFor is like Mechanisms, but lists a SCRAM mechanism last if user has no credential for it.
// The order reveals whether the user exists, so it must not be sent to clients.
func (l *Listener) MechanismsFor(user string) []string {
	scram := map[string]sasl.Scram{sasl.NameScramSHA256: sasl.ScramSHA256, sasl.NameScramSHA512: sasl.ScramSHA512}
	var first, last []string
	for _, name := range l.Mechanisms() {
		if s, isScram := scram[name]; isScram {
			if _, ok := l.security.options.Users.Credential(s, user); !ok {
				last = append(last, name)
				continue
			}
		}
		first = append(first, name)
	}

	return append(first, last...)
}

// CredentialsVersion returns a value that changes with any SCRAM credential of user. It must not be
// sent to clients.
func (l *Listener) CredentialsVersion(user string) string {
	digest := sha256.New()
	for _, s := range sasl.ScramMechanisms {
		c, _ := l.security.options.Users.Credential(s, user)
		digest.Write(c.StoredKey)
	}
	return string(digest.Sum(nil))
}
