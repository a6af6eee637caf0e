package console

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
)

type denyAllAuthorizer struct{ authz.AllowAll }

func (denyAllAuthorizer) Allows(authz.Client, authz.Operation, authz.Resource) bool { return false }

// A denied page is audited, but an omitted page section is not.
func TestAuditSkipsHiddenPageSections(t *testing.T) {
	for name, c := range map[string]struct {
		authorize func(*Console, *http.Request) error
		lines     int
	}{"page": {(*Console).authorizeClusterPage, 1}, "section": {(*Console).authorizeClusterSection, 0}} {
		file := filepath.Join(t.TempDir(), "audit")
		log, err := audit.Open(audit.Options{File: file, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		g := httpauth.New(httpauth.Options{Audit: log, Access: func() authz.Authorizer { return denyAllAuthorizer{} }})
		if c.authorize(New(Options{Node: fakeNode{}, Gate: g}),
			httptest.NewRequest(http.MethodGet, "/console/", nil)) == nil {
			t.Errorf("%s was allowed, want denied", name)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
		if text, err := os.ReadFile(file); err != nil || bytes.Count(text, []byte("\n")) != c.lines {
			t.Errorf("%s: unexpected audit log %s (%v)", name, text, err)
		}
	}
}
