package cli

import (
	"cmp"
	"context"
	"crypto/x509"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/web/httpauth"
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
	return t.newRegistry(*o)
}

// BuiltInRegistry returns the cluster's schema registry, or ErrNoRegistry if no node serves it.
func (t *Tool) BuiltInRegistry(ctx context.Context) (*schema.Registry, error) {
	o, err := t.discoverRegistry(ctx)
	if err != nil {
		return nil, err
	}
	return t.newRegistry(*o)
}

// BuiltInRegistry is like Tool.BuiltInRegistry, but reuses the session's connection.
func (s *Session) BuiltInRegistry(ctx context.Context) (*schema.Registry, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()
	o, err := s.Tool.advertisedRegistry(ctx, s.Seed())
	if err != nil {
		return nil, err
	}
	return s.Tool.newRegistry(*o)
}

func (t *Tool) newRegistry(o schema.Options) (*schema.Registry, error) {
	o.Timeout = min(t.Timeout, registryTimeout)
	return schema.New(o)
}

// ErrNoRegistry is returned when a command requires a schema registry and finds none.
var ErrNoRegistry = Usagef("no schema registry configured: use --registry URL, set schema.registry.url, " +
	"or set schema.registry.listen on the nodes to an address that clients can reach")

// RegistryClient returns a client for arbitrary requests to the configured registry, or else to the
// built-in registry. Requests are limited by their context and by maxResponseBytes.
func (t *Tool) RegistryClient(ctx context.Context, address string, maxResponseBytes int64) (*schema.Client, error) {
	o, err := t.registryOptions(address)
	if o == nil && err == nil {
		o, err = t.discoverRegistry(ctx)
	}
	if err != nil {
		return nil, err
	}

	o.Fallbacks = nil // A change without a response may have been applied, so it must not be repeated.
	return schema.NewClient(*o, maxResponseBytes)
}

// SourceRegistryClient is like RegistryClient for the source of an import. It ignores the profile
// and the connection settings, whose credentials belong to the destination.
func (t *Tool) SourceRegistryClient(address, caFile string, maxResponseBytes int64) (*schema.Client, error) {
	o, err := settings{
		"ssl.ca.location":                      caFile,
		"schema.registry.basic.auth.user.info": os.Getenv("TROUPE_X_FROM_USER_INFO"),
		"schema.registry.bearer.auth.token":    os.Getenv("TROUPE_X_FROM_TOKEN"),
	}.registryOptions(address, t.Version)
	if err != nil {
		return nil, err
	}
	return schema.NewClient(*o, maxResponseBytes)
}

// registryOptions returns the registry connection options, or nil if no URL is configured.
func (t *Tool) registryOptions(address string) (*schema.Options, error) {
	s, err := t.resolveSettings()
	if err != nil {
		return nil, err
	}
	address = cmp.Or(address, s["schema.registry.url"])
	if address == "" {
		return nil, nil
	}
	return s.registryOptions(address, t.Version)
}

func (s settings) registryOptions(address, version string) (*schema.Options, error) {
	if !strings.Contains(address, "://") {
		address = "http://" + address // as in rpk
	}
	u, err := url.Parse(address)
	isWebURL := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isWebURL || u.Host == "" {
		return nil, Usagef("invalid schema registry URL: expected a URL such as http://localhost:8081")
	}

	c, err := s.tlsConfig()
	if err != nil {
		return nil, err
	}
	if all, err := x509.SystemCertPool(); err == nil && c.RootCAs != nil {
		pem, _ := s.authorities() // tlsConfig has just read this file successfully.
		all.AppendCertsFromPEM(pem)
		c.RootCAs = all // Trust both the broker CAs and the system CAs.
	}

	return &schema.Options{
		URL:       address,
		Login:     s["schema.registry.basic.auth.user.info"],
		Token:     s["schema.registry.bearer.auth.token"],
		TLS:       c,
		UserAgent: "troupe/" + version,

		WrapTransport: httpauth.WithLocalToken,
	}, nil
}
