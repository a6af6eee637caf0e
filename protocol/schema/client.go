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

// Options are how a registry is reached.
type Options struct {
	URL     string
	Login   string        // name:password; "": as the URL has it, or nobody's
	Token   string        // of a bearer, instead of a login
	TLS     *tls.Config   // for https; nil: as this machine has it
	Timeout time.Duration // of one question; 0: as its context has it
	Agent   string        // who asks
}

// Client asks a registry anything, and remembers nothing.
type Client struct {
	*sr.Client
	links *http.Transport
}

// NewClient makes a client to which an answer of more than so many bytes, or of more than
// MostValues, is an http.MaxBytesError. It connects once it asks.
func NewClient(o Options, answerBytes int64) (*Client, error) {
	// sr knows schemes in small letters only, and takes HTTPS://a for a host without TLS
	at, err := url.Parse(o.URL)
	if err != nil || at.Scheme != "http" && at.Scheme != "https" {
		return nil, errors.New("a registry of schemas is at a URL such as http://localhost:8081")
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.MaxIdleConnsPerHost = o.TLS, 8
	options := []sr.ClientOpt{sr.URLs(at.String()), sr.UserAgent(cmp.Or(o.Agent, "troupe")), sr.BearerToken(o.Token), sr.HTTPClient(&http.Client{
		Transport: wary{transport, answerBytes}, Timeout: o.Timeout,
		// it has one address: where it leads to may be anybody's
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	})}
	if name, password, ok := strings.Cut(o.Login, ":"); ok {
		options = append(options, sr.BasicAuth(name, password))
	}
	client, err := sr.NewClient(options...)
	return &Client{client, transport}, err
}

// Close ends the connections that nobody uses.
func (c *Client) Close() { c.links.CloseIdleConnections() }
