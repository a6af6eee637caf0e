package authn

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/jaas"
)

// listenerSettings resolves Kafka broker settings with one listener's overrides.
type listenerSettings struct {
	all         configdef.Values
	prefixes    []string // in order of precedence
	jaasSection string   // see withJAASFile
}

// settingsOf returns the settings of a listener.
func (s *Security) settingsOf(listener string) listenerSettings {
	return listenerSettings{all: s.settings, prefixes: []string{configdef.ListenerPrefix(listener)}}
}

// Proxies returns the addresses whose connections to a listener start with a PROXY protocol header.
func (s *Security) Proxies(listener string) (proxies []netip.Prefix) {
	if s == nil {
		return nil
	}

	for _, item := range s.settingsOf(listener).list(configdef.ProxyAddresses) {
		proxies = append(proxies, configdef.ParseAddressRange(item))
	}
	return proxies
}

// forMechanism returns settings that prefer listener.name.LISTENER.MECHANISM.NAME.
func (s listenerSettings) forMechanism(mechanism string) listenerSettings {
	listener := s.prefixes[len(s.prefixes)-1]
	s.prefixes = []string{listener + strings.ToLower(mechanism) + ".", listener}
	return s
}

// override returns the most specific prefixed value of a setting, if any.
func (s listenerSettings) override(name string) (configdef.Value, bool) {
	for _, prefix := range s.prefixes {
		if v, ok := s.all[prefix+name]; ok {
			return v, true
		}
	}
	return configdef.Value{}, false
}

// value returns a setting's override, else its broker-wide value, else its default.
func (s listenerSettings) value(name string) configdef.Value {
	if v, ok := s.override(name); ok {
		return v
	}
	if v, ok := s.all[name]; ok {
		return v
	}
	return configdef.Broker(name).DefaultValue()
}

// text returns the value of a string or password setting.
func (s listenerSettings) text(name string) string { return s.value(name).Text() }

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
		Trust: trustStore(s.text),
	}
}

func trustStore(text func(name string) string) certs.Store {
	return certs.Store{
		Type:     text("ssl.truststore.type"),
		Location: text("ssl.truststore.location"),
		Password: text("ssl.truststore.password"),
		Text:     text("ssl.truststore.certificates"),
	}
}

// checkSettings rejects unsupported JAAS configurations. It logs ignored JAAS options and the
// overrides of nonexistent listeners, such as a KRaft controller listener.
func (s *Security) checkSettings() error {
	for _, name := range slices.Sorted(maps.Keys(s.settings)) {
		appliesTo := func(listener string) bool { return strings.HasPrefix(name, configdef.ListenerPrefix(listener)) }
		isOverride := strings.HasPrefix(name, "listener.name.")
		hasListener := appliesTo(WebListener) || slices.ContainsFunc(s.options.Listeners, appliesTo)
		if isOverride && !hasListener {
			s.options.Logger.Warn("ignoring setting for a listener that does not exist", "setting", name)
		} else if strings.HasSuffix(name, "sasl.jaas.config") {
			_, ignored, err := jaas.ParseBroker(s.settings[name].Text())
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if len(ignored) > 0 {
				s.options.Logger.Warn("ignoring JAAS options that have no effect", "setting", name, "options", ignored)
			}
		}
	}
	return nil
}
