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

// registryTimeout is how long a registry may take to answer: records wait for it.
const registryTimeout = 5 * time.Second

// Registry is where schemas are kept: at an address, or where the settings say; nil if neither
// does.
func (t *Tool) Registry(at string) (*schema.Registry, error) {
	o, err := t.registry(at)
	if o == nil {
		return nil, err
	}
	o.Timeout = min(t.Timeout, registryTimeout)
	return schema.New(*o)
}

// ErrNoRegistry is the error of a command that needs a registry, and is told of none.
var ErrNoRegistry = Usagef("schemas are in a registry: --registry URL, or the setting schema.registry.url")

// RegistryClient is for asking that registry anything, for as long as the context of a question
// allows, and with answers of so many bytes at most.
func (t *Tool) RegistryClient(at string, answerBytes int64) (*schema.Client, error) {
	o, err := t.registry(at)
	if o == nil {
		return nil, cmp.Or(err, ErrNoRegistry)
	}
	return schema.NewClient(*o, answerBytes)
}

// registry is how it is reached; nil if nothing says where it is.
func (t *Tool) registry(at string) (*schema.Options, error) {
	s, err := t.settings()
	if err != nil {
		return nil, err
	}
	if at = cmp.Or(at, s["schema.registry.url"]); at == "" {
		return nil, nil
	}
	if !strings.Contains(at, "://") {
		at = "http://" + at // as rpk has it
	}
	if u, err := url.Parse(at); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, Usagef("a registry of schemas is at a URL such as http://localhost:8081")
	}
	c, err := s.tls()
	if err != nil {
		return nil, err
	}
	if all, err := x509.SystemCertPool(); err == nil && c.RootCAs != nil {
		pem, _ := os.ReadFile(s["ssl.ca.location"]) // it has just been read
		all.AppendCertsFromPEM(pem)
		c.RootCAs = all // whom the brokers have, and whom else this machine trusts
	}
	return &schema.Options{
		URL: at, Login: s["schema.registry.basic.auth.user.info"], Token: s["schema.registry.bearer.auth.token"], TLS: c, Agent: "troupe/" + t.Version,
	}, nil
}
