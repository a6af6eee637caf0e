package console

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker/httpauth"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

type forbidding struct{ authz.Open }

func (forbidding) Allows(authz.Client, authz.Operation, authz.Resource) bool { return false }

// A page that is refused is in the audit log, and a part that is left out of one is not.
func TestWhatIsLeftOutIsNotAudited(t *testing.T) {
	for what, c := range map[string]struct {
		asks  func(*Console, *http.Request) error
		lines int
	}{"a page": {(*Console).mayLook, 1}, "a part": {(*Console).maySeeToo, 0}} {
		file := filepath.Join(t.TempDir(), "audit")
		log, err := audit.Open(audit.Options{File: file, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		g := httpauth.New(httpauth.Options{Audit: log, Access: func() authz.Authorizer { return forbidding{} }})
		if c.asks(New(Options{Node: told{}, Gate: g}), httptest.NewRequest(http.MethodGet, "/console/", nil)) == nil {
			t.Errorf("%s is shown", what)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
		if text, err := os.ReadFile(file); err != nil || bytes.Count(text, []byte("\n")) != c.lines {
			t.Errorf("%s: audited is %s (%v)", what, text, err)
		}
	}
}
