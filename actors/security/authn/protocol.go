package authn

import (
	"fmt"
	"strings"
)

// Protocol is a Kafka security protocol.
type Protocol string

// Supported security protocols.
const (
	Plaintext     Protocol = "PLAINTEXT"
	SSL           Protocol = "SSL"
	SASLPlaintext Protocol = "SASL_PLAINTEXT"
	SASLSSL       Protocol = "SASL_SSL"
)

// TLS reports whether connections are encrypted.
func (p Protocol) TLS() bool { return p == SSL || p == SASLSSL }

// SASL reports whether clients authenticate with SASL.
func (p Protocol) SASL() bool { return p == SASLPlaintext || p == SASLSSL }

func parseProtocol(name string) (Protocol, bool) {
	p := Protocol(strings.ToUpper(strings.TrimSpace(name)))
	return p, p == Plaintext || p.TLS() || p.SASL()
}

// ProtocolOf returns a listener's protocol from listener.security.protocol.map, or else the
// protocol with the listener's name. If neither exists, it returns Plaintext for an empty map and
// an error otherwise.
func ProtocolOf(listener, protocolMap string) (Protocol, error) {
	hasEntries := false
	for item := range strings.SplitSeq(protocolMap, ",") {
		if strings.TrimSpace(item) == "" {
			continue
		}

		name, protocol, _ := strings.Cut(item, ":")
		p, known := parseProtocol(protocol)
		if !known {
			return "", fmt.Errorf(
				"listener.security.protocol.map: %q is not NAME:PROTOCOL, with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
				item)
		}

		if strings.EqualFold(strings.TrimSpace(name), listener) {
			return p, nil
		}
		hasEntries = true
	}

	if p, known := parseProtocol(listener); known {
		return p, nil
	}
	if hasEntries {
		return "", fmt.Errorf("listener.security.protocol.map has no entry for listener %s", listener)
	}
	return Plaintext, nil
}
