package schema

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

// Options configures the connection to a schema registry.
type Options struct {
	URL       string
	Fallbacks []string      // URLs to try if a request receives no response; use them only for reads
	Login     string        // basic auth as name:password; if empty, the URL's credentials apply
	Token     string        // bearer token, as an alternative to Login
	TLS       *tls.Config   // nil uses the system defaults
	Timeout   time.Duration // per request; 0 relies on the context
	UserAgent string        // defaults to "troupe"
	// WrapTransport, if not nil, returns the RoundTripper that sends each attempt through base.
	WrapTransport func(base *http.Transport) http.RoundTripper
}

// Client is a schema registry client without caching.
type Client struct {
	*sr.Client
	transport *http.Transport
}

// NewClient returns a client that connects lazily. A response that exceeds maxResponseBytes or
// MaxJSONValues fails with http.MaxBytesError.
func NewClient(o Options, maxResponseBytes int64) (*Client, error) {
	// Normalize the scheme: sr recognizes only lowercase and would treat HTTPS://a as a plaintext
	// host.
	at, err := url.Parse(o.URL)
	isHTTP := err == nil && (at.Scheme == "http" || at.Scheme == "https")
	if !isHTTP {
		return nil, errors.New("invalid schema registry address: use a URL such as http://localhost:8081")
	}

	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = o.TLS
	transport.MaxIdleConnsPerHost = 8
	var sender http.RoundTripper = transport
	if o.WrapTransport != nil {
		sender = o.WrapTransport(transport)
	}

	httpClient := &http.Client{
		Transport: guardedTransport{RoundTripper: sender, maxBytes: maxResponseBytes},
		Timeout:   o.Timeout,
		// A redirect could lead to an untrusted host.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}

	urls := append([]string{at.String()}, o.Fallbacks...)
	options := []sr.ClientOpt{
		sr.URLs(urls...),
		sr.UserAgent(cmp.Or(o.UserAgent, "troupe")),
		sr.BearerToken(o.Token),
		sr.HTTPClient(httpClient),
	}
	if name, password, ok := strings.Cut(o.Login, ":"); ok {
		options = append(options, sr.BasicAuth(name, password))
	}

	client, err := sr.NewClient(options...)
	return &Client{Client: client, transport: transport}, err
}

// Close closes idle connections.
func (c *Client) Close() { c.transport.CloseIdleConnections() }
