package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// These timeouts detect unreachable or hung nodes. Admin operations can legitimately take 30
// seconds.
const (
	livenessTimeout        = time.Second
	dialTimeout            = 5 * time.Second
	defaultResponseTimeout = 35 * time.Second
)

// maxErrorBodyBytes limits the size of an error response that the client reads.
const maxErrorBodyBytes = 1 << 20

var (
	// errNoResponse indicates that the node returned no HTTP response.
	errNoResponse = errors.New("no response from node")
	// errHTTPSRequired indicates that the node received a plaintext request on a TLS port.
	errHTTPSRequired = errors.New("the node requires TLS: use an https:// address")
)

// rateLimitError reports a request that the node rejected without executing it.
type rateLimitError string

func (e rateLimitError) Error() string { return string(e) }

// notFoundError reports a response with status 404.
type notFoundError string

func (e notFoundError) Error() string { return string(e) }

// adminEndpoint performs one admin API request on one node. It does not follow redirects, which could
// disclose credentials. ADR 31 explains the choice of scheme and credentials.
type adminEndpoint struct {
	settings       cli.AdminSettings
	url            *url.URL
	explicitScheme bool
	body           requestBody
	transport      *http.Transport
	mayHaveSent    bool // the last attempt completed its connection, including the TLS handshake
}

func newAdminEndpoint(s cli.AdminSettings, address string, responseTimeout time.Duration) (*adminEndpoint, error) {
	e := &adminEndpoint{settings: s, explicitScheme: strings.Contains(address, "://")}
	if !e.explicitScheme {
		address = cli.IfElse(s.ExpectTLS, "https://", "http://") + address
	}

	var err error
	e.url, err = url.Parse(strings.TrimSuffix(address, "/"))
	if err != nil { // The error can contain a password.
		return nil, errors.New("invalid admin API address: expected host:port or a URL such as https://host:9094")
	}

	e.transport = &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           (&net.Dialer{Timeout: dialTimeout}).DialContext,
		TLSClientConfig:       s.TLS,
		TLSHandshakeTimeout:   responseTimeout,
		ResponseHeaderTimeout: responseTimeout,
		DisableKeepAlives:     true,
	}
	return e, nil
}

func (e *adminEndpoint) isLoopback() bool {
	host := e.url.Hostname()
	return host == "" || host == "localhost" || net.ParseIP(host).IsLoopback()
}

// request returns a 200 response or an error. If the address has no scheme, it retries with the scheme
// that the node uses, but never downgrades a remote connection.
func (e *adminEndpoint) request(ctx context.Context, method, path string) (*http.Response, error) {
	resp, err := e.attempt(ctx, method, path)
	switch {
	case !e.explicitScheme && errors.Is(err, errHTTPSRequired):
		e.url.Scheme = "https"
		if e.isLoopback() && !e.settings.ExpectTLS {
			// The plaintext attempt already trusted this local port with the same request.
			e.transport = e.transport.Clone()
			e.transport.TLSClientConfig.InsecureSkipVerify = true
		}
	case !e.explicitScheme && errors.Is(err, http.ErrSchemeMismatch) && e.isLoopback():
		e.url.Scheme = "http"
	default:
		return resp, err
	}
	return e.attempt(ctx, method, path)
}

// canRepeat reports whether a request received no response, and either is a read or was never sent.
func (e *adminEndpoint) canRepeat(method string, err error) bool {
	return errors.Is(err, errNoResponse) && (method == http.MethodGet || !e.mayHaveSent)
}

// getJSON decodes the response to a GET request into result.
func (e *adminEndpoint) getJSON(ctx context.Context, path string, result any) error {
	resp, err := e.request(ctx, http.MethodGet, path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(result)
}

// attempt sends the request. If its credentials are missing or insufficient, it retries with the
// node's local token file when that is readable.
func (e *adminEndpoint) attempt(ctx context.Context, method, path string) (*http.Response, error) {
	if e.body.secret && !e.allowsSecrets() {
		return nil, errors.New(
			"the request contains credentials: use an https:// address, or http:// to send them unencrypted")
	}

	e.mayHaveSent = false
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { e.mayHaveSent = true },
	})

	r, err := http.NewRequestWithContext(ctx, method, e.url.String()+path, bytes.NewReader(e.body.json))
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err) // The outer error contains the URL.
	}
	e.addCredentials(r)

	resp, err := sendOnce(httpauth.WithLocalToken(e.transport), r)
	if err != nil {
		return nil, e.transportError(errors.Unwrap(err))
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		return nil, e.statusError(resp)
	}

	return resp, nil
}

// allowsSecrets reports whether a token or a secret body may be sent: the connection is encrypted
// or local, or the operator has chosen plaintext with an http:// address.
func (e *adminEndpoint) allowsSecrets() bool {
	return e.url.Scheme == "https" || e.isLoopback() || e.explicitScheme
}

// addCredentials adds the token or password, unless the connection could expose it.
func (e *adminEndpoint) addCredentials(r *http.Request) {
	s := e.settings
	encrypted := e.url.Scheme == "https"
	allowsPassword := encrypted || (e.isLoopback() && !s.ExpectTLS)

	switch {
	case s.Token != "" && e.allowsSecrets():
		r.Header.Set("Authorization", "Bearer "+s.Token)
	case e.url.User != nil: // http.Client sends the credentials in the URL.
	case s.Password != "" && allowsPassword:
		r.SetBasicAuth(s.User, s.Password)
	}
}

func sendOnce(transport http.RoundTripper, r *http.Request) (*http.Response, error) {
	client := http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error {
		return http.ErrUseLastResponse
	}}
	return client.Do(r)
}

func (e *adminEndpoint) transportError(err error) error {
	remedy := cli.TLSRemedy(err)
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		remedy = "set http.listen to an https:// address on the node, or use an http:// address without a login"
	case errors.As(err, new(x509.UnknownAuthorityError)):
		remedy = "set TROUPE_ADMIN_CA, or a profile's ssl.ca.location, to the cluster's CA certificate"
	}

	if remedy != "" {
		return fmt.Errorf("TLS handshake with %s failed: %w (%s)", e.url.Redacted(), err, remedy)
	}
	return fmt.Errorf("network error: %w at %s (set --address or admin.url to a node's http.listen address): %w",
		errNoResponse, e.url.Redacted(), err)
}

func (e *adminEndpoint) statusError(resp *http.Response) error {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBodyBytes)) // The status suffices if the read fails.
	message := cmp.Or(strings.TrimSpace(string(cli.EscapeControlChars(body))), resp.Status)

	switch resp.StatusCode {
	case http.StatusBadRequest:
		if strings.HasPrefix(message, "Client sent an HTTP request to an HTTPS server") { // see httpapi
			return errHTTPSRequired
		}
	case http.StatusNotFound:
		return notFoundError(message)
	case http.StatusMethodNotAllowed:
		return errors.New("the node does not support this request; it may be running an older version")
	case http.StatusUnauthorized:
		switch {
		case resp.Request.Header.Get("Authorization") != "": // Credentials were sent, so no hint applies.
		case e.settings.Token+e.settings.Password != "":
			message += " (credentials were not sent, because the node's http.listen does not use https://)"
		case e.settings.User != "":
			message += " (no password is configured: set TROUPE_X_SASL_PASSWORD or sasl.password.file)"
		}
		return fmt.Errorf("authentication failed at %s: %s", e.url.Redacted(), message)
	case http.StatusTooManyRequests:
		return rateLimitError(message)
	case http.StatusForbidden:
		return fmt.Errorf("authorization failed at %s: %s", e.url.Redacted(), message)
	}
	return errors.New(message)
}
