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

// admin is an operator's connection to a node, by the address of its health and metrics.
type admin struct {
	address, token, authorities string
	patience                    time.Duration // until a node begins to answer; 0 stands for answerTime
}

// flag gives a command and those below it the flags for the address, and for who asks.
func (a *admin) flag(c *cobra.Command) {
	// what may be secret is not a flag's default, which help shows
	c.PersistentFlags().StringVar(&a.address, "address", "", "metrics.listen of a node (also TROUPE_ADMIN_ADDRESS; default 127.0.0.1:9094); https://USER:PASSWORD@host:port for one that asks who you are")
	c.PersistentFlags().StringVar(&a.token, "token", "", "the node's admin.token, if it has one (also TROUPE_ADMIN_TOKEN); on the node's own machine one that the node has written is found")
	a.trusts(c.PersistentFlags())
}

// trusts gives a command the flag for whose certificates are trusted.
func (a *admin) trusts(f *pflag.FlagSet) {
	f.StringVar(&a.authorities, "ca", os.Getenv("TROUPE_ADMIN_CA"), "file (PEM) with the authority of the node's certificate, for https (also TROUPE_ADMIN_CA)")
}

// ask asks the node and reads its answer.
func (a *admin) ask(ctx context.Context, method, path string, q url.Values, answer any) error {
	body, err := a.text(ctx, method, path, q)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, answer)
}

// text asks the node and returns its answer as it is.
func (a *admin) text(ctx context.Context, method, path string, q url.Values) ([]byte, error) {
	answer, err := a.begin(ctx, method, path, q)
	if err != nil {
		return nil, err
	}
	defer answer.Close()
	body, err := io.ReadAll(answer)
	if err != nil {
		return nil, failure{err}
	}
	return body, nil
}

// begin asks the node and returns what it answers from then on; whoever reads it closes it.
func (a *admin) begin(ctx context.Context, method, path string, q url.Values) (io.ReadCloser, error) {
	client, err := a.client()
	if err != nil {
		return nil, failure{err}
	}
	token := cmp.Or(a.token, os.Getenv("TROUPE_ADMIN_TOKEN"))
	if len(q) > 0 {
		path += "?" + q.Encode()
	}
	var peer netip.AddrPort // who answers; that may be a proxy
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		peer, _ = netip.ParseAddrPort(c.Conn.RemoteAddr().String()) // else it is nobody's
	}})
	answer, err := a.send(traced, client, method, path, token)
	if err == nil && asksWho(answer) {
		if token = httpauth.ReadOwnToken(answer, peer); token != "" {
			_ = answer.Body.Close() // nothing of it is read
			answer, err = a.send(ctx, onlyTo(peer, client), method, path, token)
		}
	}
	if err != nil {
		return nil, failure{fmt.Errorf("%w at %s (give --address, a node's metrics.listen): %w", errSilent, a.shown(), errors.Unwrap(err))}
	}
	if answer.StatusCode != http.StatusOK {
		defer answer.Body.Close()
		why, err := io.ReadAll(io.LimitReader(answer.Body, longestRefusal))
		return nil, failure{cmp.Or(err, errors.New(cmp.Or(strings.TrimSpace(string(why)), answer.Status)))}
	}
	return answer.Body, nil
}

// asksWho reports whether who was asked wants to know who asks, and was not told. One that the
// request was redirected to is not who was asked.
func asksWho(answer *http.Response) bool {
	return answer.StatusCode == http.StatusUnauthorized && answer.Request.Header.Get("Authorization") == "" && answer.Request.Response == nil
}

// onlyTo is a client that talks to one address, whatever a name stands for by now: by no proxy, and
// without following a redirect.
func onlyTo(peer netip.AddrPort, like *http.Client) *http.Client {
	transport := like.Transport.(*http.Transport).Clone()
	dial := transport.DialContext
	transport.Proxy = nil
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dial(ctx, network, peer.String())
	}
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// errSilent is the error of a node that does not answer at all.
var errSilent = errors.New("no node answers")

// A node that hangs is found out: it takes connections, and answers nothing. What operators ask for
// may take the node half a minute.
const (
	dialTime   = 5 * time.Second
	answerTime = 35 * time.Second
)

// longestRefusal is how much is read of why a node refuses something.
const longestRefusal = 1 << 20

// url is where the node is.
func (a *admin) url() string {
	address := strings.TrimSuffix(cmp.Or(a.address, os.Getenv("TROUPE_ADMIN_ADDRESS"), "127.0.0.1:9094"), "/")
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	return address
}

// shown is the address without a password.
func (a *admin) shown() string {
	u, err := url.Parse(a.url())
	if err != nil {
		return "an address that cannot be read"
	}
	return u.Redacted()
}

// client trusts who the operator does.
func (a *admin) client() (*http.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DialContext = (&net.Dialer{Timeout: dialTime}).DialContext
	transport.ResponseHeaderTimeout = cmp.Or(a.patience, answerTime)
	if a.authorities == "" {
		return &http.Client{Transport: transport}, nil
	}
	text, err := os.ReadFile(a.authorities)
	if err != nil {
		return nil, fmt.Errorf("--ca: %w", err)
	}
	trusted := x509.NewCertPool()
	if !trusted.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("--ca: %s has no certificate (PEM)", a.authorities)
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: trusted}
	return &http.Client{Transport: transport}, nil
}

func (a *admin) send(ctx context.Context, client *http.Client, method, path, token string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, a.url()+path, nil)
	if err != nil {
		return nil, err
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return client.Do(r)
}
