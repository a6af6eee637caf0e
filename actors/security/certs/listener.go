package certs

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// ServerOptions holds a listener's Kafka TLS settings.
type ServerOptions struct {
	ClientAuth string   // ssl.client.auth: none, requested or required
	Protocols  []string // ssl.enabled.protocols: TLSv1.2, TLSv1.3
	Ciphers    []string // ssl.cipher.suites; empty selects Go's defaults
}

// ticketKeyLifetime is the rotation interval of the session ticket key. A leaked key exposes the
// TLS 1.2 sessions recorded during its lifetime (RFC 5077, 5.5).
const ticketKeyLifetime = 24 * time.Hour

// ServerConfig returns a TLS configuration that always serves the current identity of source.
func ServerConfig(source *Source, o ServerOptions) (*tls.Config, error) {
	base, err := o.config()
	if err != nil {
		return nil, err
	}

	if source.Get().Certificate == nil {
		return nil, errors.New(
			"a listener with TLS needs a certificate: ssl.keystore.location (PEM: key and certificates), or ssl.keystore.key and ssl.keystore.certificate.chain")
	}
	if base.ClientAuth != tls.NoClientCert && source.Get().Authorities == nil {
		return nil, errors.New("ssl.client.auth requires trusted CAs for client certificates: set " +
			"ssl.truststore.location or ssl.truststore.certificates")
	}

	type served struct {
		identity *Identity
		config   *tls.Config
		since    time.Time
	}
	var newest atomic.Pointer[served]
	current := func() *tls.Config {
		identity := source.Get()
		if s := newest.Load(); s != nil && s.identity == identity && time.Since(s.since) < ticketKeyLifetime {
			return s.config
		}

		c := base.Clone()
		c.Certificates = []tls.Certificate{*identity.Certificate}
		c.ClientCAs = identity.Authorities

		// A new ticket key prevents resuming sessions that a removed CA authenticated.
		var key [32]byte
		rand.Read(key[:]) // never fails
		c.SetSessionTicketKeys([][32]byte{key})

		newest.Store(&served{identity: identity, config: c, since: time.Now()})
		return c
	}

	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current(), nil },
	}, nil
}

var clientAuth = map[string]tls.ClientAuthType{
	"": tls.NoClientCert, "none": tls.NoClientCert, "requested": tls.VerifyClientCertIfGiven,
	"required": tls.RequireAndVerifyClientCert,
}

func (o ServerOptions) config() (*tls.Config, error) {
	auth, ok := clientAuth[strings.ToLower(o.ClientAuth)]
	if !ok {
		return nil, fmt.Errorf("ssl.client.auth = %q: must be none, requested or required", o.ClientAuth)
	}

	c := &tls.Config{ClientAuth: auth}
	var err error
	if c.MinVersion, c.MaxVersion, err = parseVersionRange(o.Protocols); err != nil {
		return nil, err
	}
	return c, restrictCipherSuites(c, o.Ciphers)
}

// parseVersionRange returns the lowest and highest TLS versions in names, by default 1.2 and 1.3.
func parseVersionRange(names []string) (oldest, newest uint16, err error) {
	for _, name := range names {
		v, ok := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[name]
		if !ok {
			return 0, 0, fmt.Errorf(
				"ssl.enabled.protocols: %q is not supported: use TLSv1.2 or TLSv1.3; older versions are not safe", name)
		}

		newest = max(newest, v)
		if oldest == 0 || v < oldest {
			oldest = v
		}
	}

	if oldest == 0 {
		return tls.VersionTLS12, tls.VersionTLS13, nil
	}
	return oldest, newest, nil
}

// restrictCipherSuites limits c to the named suites, if any. As in Java, a TLS version without a
// listed suite is disabled. A subset of the TLS 1.3 suites is an error, because Go cannot enforce it.
func restrictCipherSuites(c *tls.Config, names []string) error {
	if len(names) == 0 {
		return nil
	}

	var known, omittedTLS13 []string
	hasTLS13 := false
	for _, suite := range tls.CipherSuites() {
		known = append(known, suite.Name)
		listed := slices.Contains(names, suite.Name)
		isTLS13 := slices.Contains(suite.SupportedVersions, tls.VersionTLS13)
		switch {
		case listed && isTLS13:
			hasTLS13 = true
		case listed:
			c.CipherSuites = append(c.CipherSuites, suite.ID)
		case isTLS13:
			omittedTLS13 = append(omittedTLS13, suite.Name)
		}
	}

	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("ssl.cipher.suites: %q is unknown or insecure; supported suites are %s",
				name, strings.Join(known, ", "))
		}
	}

	if len(c.CipherSuites) == 0 {
		c.MinVersion = tls.VersionTLS13
	}
	if !hasTLS13 {
		c.MaxVersion = tls.VersionTLS12
	}

	switch {
	case c.MinVersion > c.MaxVersion:
		return errors.New("ssl.cipher.suites lists no suite for the versions in ssl.enabled.protocols")
	case c.MaxVersion == tls.VersionTLS13 && len(omittedTLS13) > 0:
		return fmt.Errorf("ssl.cipher.suites: TLS 1.3 suites cannot be disabled individually: add %s, or list "+
			"only TLS 1.2 suites", strings.Join(omittedTLS13, ","))
	}
	return nil
}
