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
		i := source.Get()
		if s := newest.Load(); s != nil && s.identity == i && time.Since(s.since) < ticketKeyLifetime {
			return s.config
		}
		c := base.Clone()
		c.Certificates, c.ClientCAs = []tls.Certificate{*i.Certificate}, i.Authorities
		// A new ticket key prevents resuming sessions that a removed CA authenticated.
		var key [32]byte
		rand.Read(key[:]) // never fails
		c.SetSessionTicketKeys([][32]byte{key})
		newest.Store(&served{i, c, time.Now()})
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
	c.CipherSuites, err = parseCipherSuites(o.Ciphers)
	return c, err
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

// parseCipherSuites returns the IDs of the named TLS 1.2 suites. TLS 1.3 suites may be listed but
// are always enabled.
func parseCipherSuites(names []string) (ids []uint16, err error) {
	for _, name := range names {
		at := slices.IndexFunc(tls.CipherSuites(), func(c *tls.CipherSuite) bool { return c.Name == name })
		if at < 0 {
			var known []string
			for _, c := range tls.CipherSuites() {
				known = append(known, c.Name)
			}
			return nil, fmt.Errorf("ssl.cipher.suites: %q is unknown or insecure; supported suites are %s",
				name, strings.Join(known, ", "))
		}
		if c := tls.CipherSuites()[at]; slices.Contains(c.SupportedVersions, tls.VersionTLS12) {
			ids = append(ids, c.ID)
		}
	}
	return ids, nil
}
