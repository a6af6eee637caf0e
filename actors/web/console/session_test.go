package console

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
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

func TestSessionsAreEvictedByPrincipal(t *testing.T) {
	c := New(Options{})
	defer c.Close()
	use := func(user string, password byte) *kafkaClient {
		key := sessionKey{principal: authz.Principal{Name: user}, credentials: [32]byte{password}}
		client, err := c.takeIdleClient(key)
		if client == nil && err == nil {
			client, err = newKafkaClient(clientConfig{}, minPageMemoryBytes)
		}
		if err != nil {
			t.Fatalf("session of %s: %v", user, err)
		}

		c.addIdleClient(key, client)
		return client
	}
	isOpen := func(client *kafkaClient) bool { return client.Context().Err() == nil }
	active, idle := use("active", 0), use("idle", 0)
	for spelling := range byte(maxSessions) {
		use("guest", spelling)
	}
	if len(c.sessions) != 2+maxSessionsPerPrincipal {
		t.Fatalf("three principals have %d sessions", len(c.sessions))
	}
	for i := range maxSessions - len(c.sessions) {
		use(strconv.Itoa(i), 0)
	}
	if use("active", 0) != active || !isOpen(idle) {
		t.Fatal("a session was evicted within the limit")
	}
	use("new", 0)
	if len(c.sessions) != maxSessions || !isOpen(active) || isOpen(idle) {
		t.Errorf("%d sessions; the active one is open: %t, the idle one: %t",
			len(c.sessions), isOpen(active), isOpen(idle))
	}
}

func TestSessionClosesSurplusClients(t *testing.T) {
	c := New(Options{})
	defer c.Close()

	for i := range maxIdleClientsPerSession + 1 {
		client, err := newKafkaClient(clientConfig{}, minPageMemoryBytes)
		if err != nil {
			t.Fatal(err)
		}

		c.addIdleClient(sessionKey{}, client)

		if got, want := client.Context().Err() == nil, i < maxIdleClientsPerSession; got != want {
			t.Errorf("client %d is open: got %t, want %t", i, got, want)
		}
	}
}
