package httpauth

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// LocalToken is an admin token for programs that can read the node's data directory, such as the
// local CLI. It is regenerated at each start. It ends with the addresses of the node's HTTP
// servers, so that clients do not send it elsewhere. The admin API comes last:
//
//	troupe-local-RANDOM+127.0.0.1:8081@127.0.0.1:9094
//
// Only ReadLocalToken and the upgrade check parse it; clients send the whole string.
type LocalToken struct {
	File  string // absolute path, readable only by the node's user
	token string
}

// File name and prefix of the token. Clients check both, so that a malicious server cannot trick
// them into sending another file.
const (
	LocalTokenFile   = "admin.token"
	localTokenPrefix = "troupe-local-"
)

// WriteLocalToken generates a token for the addresses of the admin API and any further HTTP
// servers, and writes it atomically to dir.
func WriteLocalToken(dir string, admin net.Addr, further ...net.Addr) (*LocalToken, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}

	t := &LocalToken{File: filepath.Join(dir, LocalTokenFile), token: localTokenPrefix + rand.Text()}
	for _, addr := range further {
		t.token += "+" + addr.String()
	}
	t.token += "@" + admin.String()

	tmp := t.File + ".new"

	// WriteFile would retain the permissions of an existing file, so any leftover is removed first.
	err = errors.Join(os.RemoveAll(tmp), os.WriteFile(tmp, []byte(t.token+"\n"), 0o600))
	if err == nil {
		err = os.Rename(tmp, t.File)
	}
	if err != nil {
		return nil, fmt.Errorf("write local admin token: %w", err)
	}

	return t, nil
}

func (t *LocalToken) valueOrEmpty() string {
	if t == nil {
		return ""
	}
	return t.token
}

// insufficientScopeChallenge distinguishes valid but insufficient credentials from invalid ones
// (RFC 6750).
const insufficientScopeChallenge = `Bearer error="insufficient_scope"`

// tokenDiscoveryHeader marks a request that the client will repeat if the response names the local
// token, so that the node need not log that response as a denial.
const tokenDiscoveryHeader = "Troupe-Token-Discovery"

// WithLocalToken returns a RoundTripper that sends requests through base. If a node on this machine
// finds the credentials missing or insufficient, it repeats the request with that node's local
// token, provided that the file is readable. A request with a body must have GetBody.
func WithLocalToken(base *http.Transport) http.RoundTripper { return localTokenTransport{base: base} }

type localTokenTransport struct{ base *http.Transport }

// RoundTrip implements http.RoundTripper.
func (t localTokenTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	var peer netip.AddrPort // remote address, possibly of a proxy
	traced := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		// An unparsable address leaves peer invalid.
		peer, _ = netip.ParseAddrPort(c.Conn.RemoteAddr().String())
	}})

	first := r.Clone(traced)
	first.Header.Set(tokenDiscoveryHeader, "1")
	resp, err := t.base.RoundTrip(first)
	if err != nil || !needsLocalToken(resp) {
		return resp, err
	}
	_ = resp.Body.Close() // The body is not needed.

	r = r.Clone(r.Context())
	if r.GetBody != nil {
		if r.Body, err = r.GetBody(); err != nil {
			return nil, err
		}
	}

	token := ReadLocalToken(resp, peer)
	if token == "" {
		return t.base.RoundTrip(r) // The node logs this denial.
	}
	r.Header.Set("Authorization", "Bearer "+token)

	// The token may go only to the peer that was checked, so the retry bypasses DNS and proxies.
	pinned := t.base.Clone()
	pinned.Proxy = nil
	pinned.DisableKeepAlives = true
	pinned.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return t.base.DialContext(ctx, network, peer.String())
	}
	return pinned.RoundTrip(r)
}

// needsLocalToken reports whether a client should repeat its request with the local token. It
// should not after invalid credentials, because that would hide the mistake.
func needsLocalToken(resp *http.Response) bool {
	sentCredentials := resp.Request.Header.Get("Authorization") != ""
	challenges := resp.Header.Values("WWW-Authenticate")
	wereInsufficient := slices.Contains(challenges, insufficientScopeChallenge)
	namesToken := slices.ContainsFunc(challenges, func(c string) bool { return strings.HasPrefix(c, tokenFilePrefix) })
	return resp.StatusCode == http.StatusUnauthorized && namesToken && (!sentCredentials || wereInsufficient)
}

const tokenFilePrefix = "Bearer token_file="

var tokenFileChallenge = regexp.MustCompile(`^` + tokenFilePrefix + `"([^"\\]+)"$`)

// ReadLocalToken reads the token file that a 401 response names. peer is the remote address of that
// response's connection, and the caller must send the token only there. It returns "" if the file
// is missing or unreadable, or the token was not issued for peer.
func ReadLocalToken(resp *http.Response, peer netip.AddrPort) string {
	if !peer.Addr().IsLoopback() {
		return ""
	}
	if runtime.GOOS == "windows" {
		// Nodes write no token on Windows, and opening //host/share would authenticate the user to
		// an untrusted host.
		return ""
	}

	for _, challenge := range resp.Header.Values("WWW-Authenticate") {
		m := tokenFileChallenge.FindStringSubmatch(challenge)
		if m == nil || filepath.Base(m[1]) != LocalTokenFile {
			continue
		}

		b, err := os.ReadFile(m[1])
		token := strings.TrimSpace(string(b))
		if err == nil && strings.HasPrefix(token, localTokenPrefix) && tokenMatchesAddress(token, peer) {
			return token
		}
	}
	return ""
}

// tokenMatchesAddress reports whether the token's node listens on the local address peer.
func tokenMatchesAddress(token string, peer netip.AddrPort) bool {
	addresses := strings.FieldsFunc(token, func(c rune) bool { return c == '+' || c == '@' })[1:]
	return slices.ContainsFunc(addresses, func(address string) bool { return listensOn(address, peer) })
}

// listensOn reports whether a server that is bound to address accepts connections to peer.
func listensOn(address string, peer netip.AddrPort) bool {
	bound, err := netip.ParseAddrPort(address)
	if err != nil || bound.Port() != peer.Port() {
		return false
	}

	host := peer.Addr().Unmap()
	switch bound.Addr() {
	case netip.IPv6Unspecified(): // Go listens on both IPv4 and IPv6
		return true
	case netip.IPv4Unspecified():
		return host.Is4()
	}
	return bound.Addr() == host
}
