package authn

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// listenerSettings are Kafka's broker settings as they count for one listener.
type listenerSettings struct {
	all      map[string]string
	listener string
}

// of returns a setting: listener.name.LISTENER.NAME, else NAME, else Kafka's default.
func (s listenerSettings) of(name string) string {
	if v, ok := s.all["listener.name."+strings.ToLower(s.listener)+"."+name]; ok {
		return v
	}
	if v, ok := s.all[name]; ok {
		return v
	}
	v, _ := configdef.BrokerDefault(name)
	return v
}

// ofMechanism is of for what is set for a mechanism of the listener.
func (s listenerSettings) ofMechanism(mechanism, name string) string {
	if v, ok := s.all["listener.name."+strings.ToLower(s.listener)+"."+strings.ToLower(mechanism)+"."+name]; ok {
		return v
	}
	return s.of(name)
}

func (s listenerSettings) list(name string) (all []string) {
	for item := range strings.SplitSeq(s.of(name), ",") {
		if item = strings.TrimSpace(item); item != "" {
			all = append(all, item)
		}
	}
	return all
}

func (s listenerSettings) millis(name string) (time.Duration, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(s.of(name)), 10, 64)
	if err != nil || n < 0 || n > int64(1<<62/time.Millisecond) {
		return 0, fmt.Errorf("%s = %q: must be milliseconds, 0 or more", name, s.of(name))
	}
	return time.Duration(n) * time.Millisecond, nil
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
