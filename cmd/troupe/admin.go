package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/troupe-mq/troupe/actors/broker/httpauth"
)

// adminClient is a client for a node's HTTP admin API.
type adminClient struct {
	address, token, caFile string
	// time to wait for response headers; 0 means defaultResponseTimeout
	responseTimeout time.Duration
}

// addFlags adds the address and credential flags to c and its subcommands.
func (a *adminClient) addFlags(c *cobra.Command) {
	// Environment values may be secret, so they must not become flag defaults, which --help prints.
	c.PersistentFlags().StringVar(&a.address,
		"address", "", "HTTP address (metrics.listen) of a node; use https://USER:PASSWORD@host:port to "+
			"authenticate (env TROUPE_ADMIN_ADDRESS; default 127.0.0.1:9094)")
	c.PersistentFlags().StringVar(&a.token,
		"token", "", "admin API bearer token (env TROUPE_ADMIN_TOKEN); on the node's machine, defaults to "+
			"the token in its data directory")
	a.addCAFlag(c.PersistentFlags())
}

// addCAFlag adds the --ca flag.
func (a *adminClient) addCAFlag(f *pflag.FlagSet) {
	f.StringVar(&a.caFile, "ca", os.Getenv("TROUPE_ADMIN_CA"),
		"PEM file with the CA certificates used to verify the node over HTTPS (env TROUPE_ADMIN_CA)")
}

// requestJSON sends a request and decodes the JSON response into resp.
func (a *adminClient) requestJSON(ctx context.Context, method, path string, q url.Values, resp any) error {
	body, err := a.requestBytes(ctx, method, path, q)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, resp)
}

// requestBytes sends a request and returns the response body.
func (a *adminClient) requestBytes(ctx context.Context, method, path string, q url.Values) ([]byte, error) {
	resp, err := a.requestStream(ctx, method, path, q)
	if err != nil {
		return nil, err
	}
	defer resp.Close()
	body, err := io.ReadAll(resp)
	if err != nil {
		return nil, runtimeError{err}
	}
	return body, nil
}

// requestStream sends a request and returns the body of a 200 response, which the caller must
// close. If the node requires credentials and none were sent, it retries with the node's local
// token file when that is readable.
func (a *adminClient) requestStream(ctx context.Context, method, path string, q url.Values) (io.ReadCloser, error) {
	client, err := a.newHTTPClient()
	if err != nil {
		return nil, runtimeError{err}
	}
	token := cmp.Or(a.token, os.Getenv("TROUPE_ADMIN_TOKEN"))
	if len(q) > 0 {
		path += "?" + q.Encode()
	}
	var peer netip.AddrPort // remote address, possibly of a proxy
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		// An unparsable address leaves peer invalid.
		peer, _ = netip.ParseAddrPort(c.Conn.RemoteAddr().String())
	}})
	resp, err := a.sendRequest(traced, client, method, path, token)
	if err == nil && needsCredentials(resp) {
		if token = httpauth.ReadLocalToken(resp, peer); token != "" {
			_ = resp.Body.Close() // The body is not needed.
			resp, err = a.sendRequest(ctx, pinnedClient(peer, client), method, path, token)
		}
	}
	if err != nil {
		return nil, runtimeError{
			fmt.Errorf("%w at %s (set --address to a node's metrics.listen address): %w",
				errNoResponse, a.redactedURL(), errors.Unwrap(err)),
		}
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		message, err := io.ReadAll(io.LimitReader(resp.Body, maxErrorBodyBytes))
		return nil, runtimeError{cmp.Or(err, errors.New(cmp.Or(strings.TrimSpace(string(message)), resp.Status)))}
	}
	return resp.Body, nil
}

// needsCredentials reports whether resp is a 401 response to a request that had no credentials and
// was not redirected.
func needsCredentials(resp *http.Response) bool {
	return resp.StatusCode == http.StatusUnauthorized && resp.Request.Header.Get("Authorization") == "" &&
		resp.Request.Response == nil
}

// pinnedClient returns a copy of base that connects only to peer. It bypasses DNS and proxies and
// does not follow redirects.
func pinnedClient(peer netip.AddrPort, base *http.Client) *http.Client {
	transport := base.Transport.(*http.Transport).Clone()
	dial := transport.DialContext
	transport.Proxy = nil
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dial(ctx, network, peer.String())
	}
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error {
		return http.ErrUseLastResponse
	}}
}

// errNoResponse indicates that the node returned no HTTP response.
var errNoResponse = errors.New("no response from node")

// These timeouts detect unreachable or hung nodes. Admin operations can legitimately take 30
// seconds.
const (
	dialTimeout            = 5 * time.Second
	defaultResponseTimeout = 35 * time.Second
)

// maxErrorBodyBytes limits the size of an error response that the client reads.
const maxErrorBodyBytes = 1 << 20

// baseURL returns the node's URL from the flag, the environment or the default.
func (a *adminClient) baseURL() string {
	address := strings.TrimSuffix(cmp.Or(a.address, os.Getenv("TROUPE_ADMIN_ADDRESS"), "127.0.0.1:9094"), "/")
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	return address
}

// redactedURL returns the node's URL without its password.
func (a *adminClient) redactedURL() string {
	u, err := url.Parse(a.baseURL())
	if err != nil {
		return "(invalid address)"
	}
	return u.Redacted()
}

// newHTTPClient returns an HTTP client with the configured timeouts and CA certificates.
func (a *adminClient) newHTTPClient() (*http.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DialContext = (&net.Dialer{Timeout: dialTimeout}).DialContext
	transport.ResponseHeaderTimeout = cmp.Or(a.responseTimeout, defaultResponseTimeout)
	if a.caFile == "" {
		return &http.Client{Transport: transport}, nil
	}
	text, err := os.ReadFile(a.caFile)
	if err != nil {
		return nil, fmt.Errorf("--ca: %w", err)
	}
	trusted := x509.NewCertPool()
	if !trusted.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("--ca: %s contains no PEM certificate", a.caFile)
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: trusted}
	return &http.Client{Transport: transport}, nil
}

func (a *adminClient) sendRequest(
	ctx context.Context, client *http.Client, method, path, token string,
) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, a.baseURL()+path, nil)
	if err != nil {
		return nil, err
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return client.Do(r)
}
