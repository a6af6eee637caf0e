package cli

import (
	"cmp"
	"crypto/x509"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/protocol/schema"
)

// registryTimeout limits schema lookups, which block record processing.
const registryTimeout = 5 * time.Second

// Registry returns the schema registry at address or, if that is empty, at schema.registry.url. It
// returns nil if neither is set.
func (t *Tool) Registry(address string) (*schema.Registry, error) {
	o, err := t.registryOptions(address)
	if o == nil {
		return nil, err
	}
	o.Timeout = min(t.Timeout, registryTimeout)
	return schema.New(*o)
}

// ErrNoRegistry is returned when a command requires a schema registry and none is configured.
var ErrNoRegistry = Usagef("no schema registry configured: use --registry URL or set schema.registry.url")

// RegistryClient returns a client for arbitrary schema registry requests. Requests are limited by
// their context and by maxResponseBytes.
func (t *Tool) RegistryClient(address string, maxResponseBytes int64) (*schema.Client, error) {
	o, err := t.registryOptions(address)
	if o == nil {
		return nil, cmp.Or(err, ErrNoRegistry)
	}
	return schema.NewClient(*o, maxResponseBytes)
}

// registryOptions returns the registry connection options, or nil if no URL is configured.
func (t *Tool) registryOptions(address string) (*schema.Options, error) {
	s, err := t.resolveSettings()
	if err != nil {
		return nil, err
	}
	if address = cmp.Or(address, s["schema.registry.url"]); address == "" {
		return nil, nil
	}
	if !strings.Contains(address, "://") {
		address = "http://" + address // as in rpk
	}
	if u, err := url.Parse(address); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, Usagef("invalid schema registry URL: expected a URL such as http://localhost:8081")
	}
	c, err := s.tlsConfig()
	if err != nil {
		return nil, err
	}
	if all, err := x509.SystemCertPool(); err == nil && c.RootCAs != nil {
		pem, _ := os.ReadFile(s["ssl.ca.location"]) // tlsConfig has just read this file successfully.
		all.AppendCertsFromPEM(pem)
		c.RootCAs = all // Trust both the broker CAs and the system CAs.
	}
	return &schema.Options{
		URL:       address,
		Login:     s["schema.registry.basic.auth.user.info"],
		Token:     s["schema.registry.bearer.auth.token"],
		TLS:       c,
		UserAgent: "troupe/" + t.Version,
	}, nil
}
