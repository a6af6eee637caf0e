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
	"strings"
)

// OwnToken is made anew at each start of a node, for programs that can read its files: the command
// line on its machine. It ends with where the node listens, so that they send it nowhere else:
//
//	troupe-own-RANDOM@127.0.0.1:9094
//
// To all but ReadOwnToken it is one word, which is sent as a whole.
type OwnToken struct {
	File  string // where it stands, readable by the node's user alone
	token string
}

// ownTokenFile is its name in the node's directory, and ownPrefix how it begins: so that no program
// is led to send anything else.
const (
	ownTokenFile = "admin.token"
	ownPrefix    = "troupe-own-"
)

// WriteOwnToken makes the token of a node with a directory, which is bound at an address for HTTP.
func WriteOwnToken(dir string, at net.Addr) (*OwnToken, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	t := &OwnToken{File: filepath.Join(dir, ownTokenFile), token: ownPrefix + rand.Text() + "@" + at.String()}
	next := t.File + ".new"
	err = errors.Join(os.RemoveAll(next), os.WriteFile(next, []byte(t.token+"\n"), 0o600))
	if err == nil {
		err = os.Rename(next, t.File)
	}
	if err != nil {
		return nil, fmt.Errorf("the token for the command line: %w", err)
	}
	return t, nil
}

func (t *OwnToken) text() string {
	if t == nil {
		return ""
	}
	return t.token
}

var tokenFile = regexp.MustCompile(`^Bearer token_file="([^"\\]+)"$`)

// ReadOwnToken returns the token that a node's answer of 401 points to; empty if there is none,
// this program may not read it, or it is not the token of who answered. peer is the other end of
// the answer's connection, and the one place where the token may be sent.
func ReadOwnToken(answer *http.Response, peer netip.AddrPort) string {
	if !peer.Addr().IsLoopback() {
		return ""
	}
	if runtime.GOOS == "windows" {
		// No node has a file there, and to open //host/share logs the user in at a stranger's host.
		return ""
	}
	for _, challenge := range answer.Header.Values("WWW-Authenticate") {
		m := tokenFile.FindStringSubmatch(challenge)
		if m == nil || filepath.Base(m[1]) != ownTokenFile {
			continue
		}
		b, err := os.ReadFile(m[1])
		if token := strings.TrimSpace(string(b)); err == nil && strings.HasPrefix(token, ownPrefix) && listensAt(token, peer) {
			return token
		}
	}
	return ""
}

// listensAt reports whether the node of a token is who listens at an address of this machine. Of a
// token that does not say, as those of older builds, nobody can tell.
func listensAt(token string, peer netip.AddrPort) bool {
	_, text, _ := strings.Cut(token, "@")
	bound, err := netip.ParseAddrPort(text)
	if err != nil || bound.Port() != peer.Port() {
		return false
	}
	host := peer.Addr().Unmap()
	switch bound.Addr() {
	case netip.IPv6Unspecified(): // Go listens for both versions there
		return true
	case netip.IPv4Unspecified():
		return host.Is4()
	}
	return bound.Addr() == host
}
