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

// ServerOptions are how clients are received over TLS, by Kafka's settings.
type ServerOptions struct {
	ClientAuth string   // ssl.client.auth: none, requested or required
	Protocols  []string // ssl.enabled.protocols: TLSv1.2, TLSv1.3
	Ciphers    []string // ssl.cipher.suites; empty: those that are held to be safe
}

// ticketKeyLife is for how long one key seals the tickets of sessions. Whoever gets it can read
// those of TLS 1.2 that were recorded meanwhile (RFC 5077, 5.5).
const ticketKeyLife = 24 * time.Hour

// Server returns a configuration that always serves the newest identity of a source.
func Server(from *Source, o ServerOptions) (*tls.Config, error) {
	base, err := o.config()
	if err != nil {
		return nil, err
	}
	if from.Get().Certificate == nil {
		return nil, errors.New("a listener with TLS needs a certificate: ssl.keystore.location (PEM: key and certificates), or ssl.keystore.key and ssl.keystore.certificate.chain")
	}
	if base.ClientAuth != tls.NoClientCert && from.Get().Authorities == nil {
		return nil, errors.New("ssl.client.auth needs the authorities of the clients' certificates: ssl.truststore.location or ssl.truststore.certificates")
	}
	type served struct {
		identity *Identity
		config   *tls.Config
		since    time.Time
	}
	var newest atomic.Pointer[served]
	current := func() *tls.Config {
		i := from.Get()
		if s := newest.Load(); s != nil && s.identity == i && time.Since(s.since) < ticketKeyLife {
			return s.config
		}
		c := base.Clone()
		c.Certificates, c.ClientCAs = []tls.Certificate{*i.Certificate}, i.Authorities
		// Keys for tickets of its own: nobody resumes what an authority vouched for that is gone.
		var key [32]byte
		rand.Read(key[:]) // never fails
		c.SetSessionTicketKeys([][32]byte{key})
		newest.Store(&served{i, c, time.Now()})
		return c
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current(), nil }}, nil
}

var clientAuth = map[string]tls.ClientAuthType{
	"": tls.NoClientCert, "none": tls.NoClientCert, "requested": tls.VerifyClientCertIfGiven, "required": tls.RequireAndVerifyClientCert,
}

func (o ServerOptions) config() (*tls.Config, error) {
	auth, ok := clientAuth[strings.ToLower(o.ClientAuth)]
	if !ok {
		return nil, fmt.Errorf("ssl.client.auth = %q: must be none, requested or required", o.ClientAuth)
	}
	c := &tls.Config{ClientAuth: auth}
	var err error
	if c.MinVersion, c.MaxVersion, err = versions(o.Protocols); err != nil {
		return nil, err
	}
	c.CipherSuites, err = ciphers(o.Ciphers)
	return c, err
}

// versions returns the oldest and the newest protocol of a list.
func versions(names []string) (oldest, newest uint16, err error) {
	for _, name := range names {
		v, ok := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[name]
		if !ok {
			return 0, 0, fmt.Errorf("ssl.enabled.protocols: %q is not spoken: TLSv1.2 and TLSv1.3 are, older ones are not safe", name)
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

// ciphers returns the suites of TLS 1.2 in a list of names. Those of TLS 1.3 are all safe and
// always there; they may be named.
func ciphers(names []string) (ids []uint16, err error) {
	for _, name := range names {
		at := slices.IndexFunc(tls.CipherSuites(), func(c *tls.CipherSuite) bool { return c.Name == name })
		if at < 0 {
			var known []string
			for _, c := range tls.CipherSuites() {
				known = append(known, c.Name)
			}
			return nil, fmt.Errorf("ssl.cipher.suites: %q is not known or not safe; there are %s", name, strings.Join(known, ", "))
		}
		if c := tls.CipherSuites()[at]; slices.Contains(c.SupportedVersions, tls.VersionTLS12) {
			ids = append(ids, c.ID)
		}
	}
	return ids, nil
}
