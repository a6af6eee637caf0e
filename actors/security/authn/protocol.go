package authn

import (
	"fmt"
	"strings"
)

// Protocol is how a listener is protected, by Kafka's names.
type Protocol string

// The protocols.
const (
	Plaintext     Protocol = "PLAINTEXT"
	SSL           Protocol = "SSL"
	SASLPlaintext Protocol = "SASL_PLAINTEXT"
	SASLSSL       Protocol = "SASL_SSL"
)

// TLS reports whether connections are encrypted.
func (p Protocol) TLS() bool { return p == SSL || p == SASLSSL }

// SASL reports whether clients say who they are by SASL.
func (p Protocol) SASL() bool { return p == SASLPlaintext || p == SASLSSL }

func parseProtocol(name string) (Protocol, bool) {
	p := Protocol(strings.ToUpper(strings.TrimSpace(name)))
	return p, p == Plaintext || p.TLS() || p.SASL()
}

// ProtocolOf returns the protocol of a listener by its name: what listener.security.protocol.map
// says, else the protocol that has the name, else none (PLAINTEXT).
func ProtocolOf(listener, protocolMap string) (Protocol, error) {
	mapped := false
	for item := range strings.SplitSeq(protocolMap, ",") {
		if strings.TrimSpace(item) == "" {
			continue
		}
		name, protocol, _ := strings.Cut(item, ":")
		p, known := parseProtocol(protocol)
		if !known {
			return "", fmt.Errorf("listener.security.protocol.map: %q is not NAME:PROTOCOL, with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", item)
		}
		if strings.EqualFold(strings.TrimSpace(name), listener) {
			return p, nil
		}
		mapped = true
	}
	if p, known := parseProtocol(listener); known {
		return p, nil
	}
	if mapped {
		return "", fmt.Errorf("listener.security.protocol.map says nothing of the listener %s", listener)
	}
	return Plaintext, nil
}
