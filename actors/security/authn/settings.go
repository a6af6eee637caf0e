package authn

import (
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// listenerSettings are Kafka's broker settings as they count for one listener.
type listenerSettings struct {
	all      configdef.Values
	listener string
}

// value returns a setting: listener.name.LISTENER.NAME, else NAME, else Kafka's default.
func (s listenerSettings) value(name string) configdef.Value {
	if v, ok := s.all["listener.name."+strings.ToLower(s.listener)+"."+name]; ok {
		return v
	}
	if v, ok := s.all[name]; ok {
		return v
	}
	return configdef.Broker(name).DefaultValue()
}

// of returns the text of a string or password setting.
func (s listenerSettings) of(name string) string { return s.value(name).Text() }

// ofMechanism is of for what is set for a mechanism of the listener.
func (s listenerSettings) ofMechanism(mechanism, name string) string {
	if v, ok := s.all["listener.name."+strings.ToLower(s.listener)+"."+strings.ToLower(mechanism)+"."+name]; ok {
		return v.Text()
	}
	return s.of(name)
}

func (s listenerSettings) list(name string) []string { return s.value(name).List() }

// millis returns a duration setting, capped at 146 years so that deadline arithmetic cannot overflow.
func (s listenerSettings) millis(name string) time.Duration {
	return min(s.value(name).Millis(), 1<<62)
}

// stores are the key store and the trust store.
func (s listenerSettings) stores() certs.Stores {
	return certs.Stores{
		Keys: certs.Store{
			Type: s.of("ssl.keystore.type"), Location: s.of("ssl.keystore.location"), Password: s.of("ssl.keystore.password"),
			Text:        strings.TrimSpace(s.of("ssl.keystore.key") + "\n" + s.of("ssl.keystore.certificate.chain")),
			KeyPassword: s.of("ssl.key.password"),
		},
		Trust: certs.Store{
			Type: s.of("ssl.truststore.type"), Location: s.of("ssl.truststore.location"), Password: s.of("ssl.truststore.password"),
			Text: s.of("ssl.truststore.certificates"),
		},
	}
}
