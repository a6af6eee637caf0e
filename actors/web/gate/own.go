package gate

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
)

// OwnToken is made anew at each start of a node, for programs that can read its files: the command
// line on its machine.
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

// WriteOwnToken makes the token of a node with a directory.
func WriteOwnToken(dir string) (*OwnToken, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	t := &OwnToken{File: filepath.Join(dir, ownTokenFile), token: ownPrefix + rand.Text()}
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

// ReadOwnToken returns the token that a node's answer of 401 points to; empty if there is none, or
// this program may not read it.
func ReadOwnToken(answer *http.Response) string {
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
		if token := strings.TrimSpace(string(b)); err == nil && strings.HasPrefix(token, ownPrefix) {
			return token
		}
	}
	return ""
}
