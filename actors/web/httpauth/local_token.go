package httpauth

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// LocalToken is an admin token for programs that can read the node's data directory, such as the
// local CLI. It is regenerated at each start. It ends with the node's HTTP address, so that clients
// do not send it elsewhere:
//
//	troupe-local-RANDOM@127.0.0.1:9094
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

// WriteLocalToken generates a token for the HTTP address addr and writes it atomically to dir.
func WriteLocalToken(dir string, addr net.Addr) (*LocalToken, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}

	t := &LocalToken{
		File:  filepath.Join(dir, LocalTokenFile),
		token: localTokenPrefix + rand.Text() + "@" + addr.String(),
	}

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

// NeedsLocalToken reports whether a client should repeat its request with the local token. It
// should not after invalid credentials, because that would hide the mistake.
func NeedsLocalToken(resp *http.Response) bool {
	sentCredentials := resp.Request.Header.Get("Authorization") != ""
	wereInsufficient := slices.Contains(resp.Header.Values("WWW-Authenticate"), insufficientScopeChallenge)
	return resp.StatusCode == http.StatusUnauthorized && (!sentCredentials || wereInsufficient)
}

var tokenFileChallenge = regexp.MustCompile(`^Bearer token_file="([^"\\]+)"$`)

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
	_, text, _ := strings.Cut(token, "@")
	bound, err := netip.ParseAddrPort(text)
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
