package certs

import (
	"crypto/tls"
	"strings"
	"testing"
)

func TestCipherSuitesRestrictVersions(t *testing.T) {
	const (
		tls12 = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 "
		tls13 = "TLS_AES_128_GCM_SHA256 TLS_AES_256_GCM_SHA384 TLS_CHACHA20_POLY1305_SHA256"
	)
	for _, c := range []struct {
		ciphers, protocols string
		want               [2]uint16 // zero if the options are invalid
	}{
		{tls13, "", [2]uint16{tls.VersionTLS13, tls.VersionTLS13}},
		{tls12, "", [2]uint16{tls.VersionTLS12, tls.VersionTLS12}},
		{tls12 + tls13, "", [2]uint16{tls.VersionTLS12, tls.VersionTLS13}},
		{"", "TLSv1.3", [2]uint16{tls.VersionTLS13, tls.VersionTLS13}},
		{ciphers: tls13, protocols: "TLSv1.2"},
		{ciphers: tls12, protocols: "TLSv1.3"},
		{ciphers: "TLS_AES_256_GCM_SHA384"},
	} {
		var got [2]uint16
		o := ServerOptions{Ciphers: strings.Fields(c.ciphers), Protocols: strings.Fields(c.protocols)}
		config, err := o.config()
		if err == nil {
			got = [2]uint16{config.MinVersion, config.MaxVersion}
		}
		if got != c.want {
			t.Errorf("%q with %q: got versions %x (%v), want %x", c.ciphers, c.protocols, got, err, c.want)
		}
	}
}
