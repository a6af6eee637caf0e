package authn

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// Listener is how clients of one listener prove who they are.
type Listener struct {
	Name     string
	Protocol Protocol
	TLS      *tls.Config // nil if connections are not encrypted
	// MaxBytes is the largest request of who is logging in (sasl.server.max.receive.size).
	MaxBytes int

	security   *Security
	certified  bool // clients have to bring a certificate
	rules      rules
	mechanisms []mechanism // in the order of the settings
	session    time.Duration
	delay      time.Duration // before a client is told that it is refused
}

// mechanism is one of SASL's, as the listener offers it.
type mechanism struct {
	name  string
	begin func() (sasl.Exchange, error)
}

func (s *Security) listener(name string) (l *Listener, err error) {
	in := listenerSettings{s.settings, name}
	l = &Listener{Name: name, security: s}
	if l.Protocol, err = ProtocolOf(name, s.settings["listener.security.protocol.map"].Text()); err != nil || l.Protocol == Plaintext {
		return l, err
	}
	if l.Protocol.TLS() {
		err = l.secure(in)
	}
	if l.Protocol.SASL() {
		err = errors.Join(err, l.offer(in))
	}
	return l, err
}

// Asks reports whether clients have to prove who they are.
func (l *Listener) Asks() bool { return l != nil && (l.Protocol.SASL() || l.certified) }

// secure makes what TLS needs.
func (l *Listener) secure(in listenerSettings) error {
	source, err := certs.Open("the certificate of listener "+l.Name, in.stores())
	if err != nil {
		return err
	}
	l.TLS, err = certs.Server(source, certs.ServerOptions{
		ClientAuth: in.of("ssl.client.auth"), Protocols: in.list("ssl.enabled.protocols"), Ciphers: in.list("ssl.cipher.suites"),
	})
	if err != nil {
		return err
	}
	l.certified = strings.EqualFold(in.of("ssl.client.auth"), "required")
	if i := source.Get(); l.security.options.Now().After(i.NotAfter) {
		l.security.options.Logger.Error("a certificate has expired: clients will not connect", "listener", l.Name, "not_after", i.NotAfter)
	}
	l.security.sources = append(l.security.sources, source)
	l.security.looked = append(l.security.looked, source)
	l.rules, err = parseRules(in.of("ssl.principal.mapping.rules"))
	return err
}

// offer makes the mechanisms of SASL.
func (l *Listener) offer(in listenerSettings) error {
	names := in.list("sasl.enabled.mechanisms")
	if len(names) == 0 {
		return errors.New("sasl.enabled.mechanisms names none")
	}
	for _, name := range names {
		begin, err := l.mechanism(in, strings.ToUpper(name))
		if err != nil {
			return err
		}
		l.mechanisms = append(l.mechanisms, mechanism{strings.ToUpper(name), begin})
	}
	l.MaxBytes = int(in.value("sasl.server.max.receive.size").Int())
	l.session = in.millis("connections.max.reauth.ms")
	l.delay = in.millis("connection.failed.authentication.delay.ms")
	return nil
}

func (l *Listener) mechanism(in listenerSettings, name string) (begin func() (sasl.Exchange, error), err error) {
	switch name {
	case sasl.NamePlain:
		if !l.Protocol.TLS() {
			l.security.options.Logger.Warn("passwords of clients cross the network in the clear: offer PLAIN on a SASL_SSL listener, or SCRAM-SHA-256", "listener", l.Name)
		}
		return l.plain(in)
	case sasl.NameScramSHA256:
		return l.scram(sasl.ScramSHA256), nil
	case sasl.NameScramSHA512:
		return l.scram(sasl.ScramSHA512), nil
	case sasl.NameOAuthBearer:
		return l.bearer(in)
	case "GSSAPI":
		return nil, errors.New("sasl.enabled.mechanisms: there is no GSSAPI (Kerberos): it needs a keytab and a realm that few who run Troupe have; SCRAM-SHA-256, SCRAM-SHA-512, PLAIN and OAUTHBEARER are there")
	}
	return nil, fmt.Errorf("sasl.enabled.mechanisms: %q is not known: SCRAM-SHA-256, SCRAM-SHA-512, PLAIN and OAUTHBEARER are", name)
}

// Mechanisms are the names of what the listener offers.
func (l *Listener) Mechanisms() []string {
	names := make([]string, len(l.mechanisms))
	for i, m := range l.mechanisms {
		names[i] = m.name
	}
	return names
}

func (l *Listener) find(name string) *mechanism {
	if at := slices.IndexFunc(l.mechanisms, func(m mechanism) bool { return m.name == name }); at >= 0 {
		return &l.mechanisms[at]
	}
	return nil
}
