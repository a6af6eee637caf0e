package authn

import (
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// listenerSettings resolves Kafka broker settings with one listener's overrides.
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

// text returns the value of a string or password setting.
func (s listenerSettings) text(name string) string { return s.value(name).Text() }

// mechanismText is like text but prefers listener.name.LISTENER.MECHANISM.NAME.
func (s listenerSettings) mechanismText(mechanism, name string) string {
	if v, ok := s.all["listener.name."+strings.ToLower(s.listener)+"."+strings.ToLower(mechanism)+"."+name]; ok {
		return v.Text()
	}
	return s.text(name)
}

func (s listenerSettings) list(name string) []string { return s.value(name).List() }

// millis returns a duration setting, capped at 146 years so that deadline arithmetic cannot overflow.
func (s listenerSettings) millis(name string) time.Duration {
	return min(s.value(name).Millis(), 1<<62)
}

// stores returns the key store and trust store settings.
func (s listenerSettings) stores() certs.Stores {
	return certs.Stores{
		Keys: certs.Store{
			Type:     s.text("ssl.keystore.type"),
			Location: s.text("ssl.keystore.location"),
			Password: s.text("ssl.keystore.password"),
			Text: strings.TrimSpace(s.text("ssl.keystore.key") + "\n" +
				s.text("ssl.keystore.certificate.chain")),
			KeyPassword: s.text("ssl.key.password"),
		},
		Trust: certs.Store{
			Type:     s.text("ssl.truststore.type"),
			Location: s.text("ssl.truststore.location"),
			Password: s.text("ssl.truststore.password"),
			Text:     s.text("ssl.truststore.certificates"),
		},
	}
}
