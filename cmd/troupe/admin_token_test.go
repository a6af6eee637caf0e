package main

import (
	"context"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/httpapi"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
)

// On the node's machine, the CLI authenticates over TLS with the node's token file if no
// credentials are given.
func TestAdminClientUsesLocalToken(t *testing.T) {
	dir := t.TempDir()
	server := httptest.NewUnstartedServer(nil)
	localToken, err := httpauth.WriteLocalToken(dir, server.Listener.Addr())
	if err != nil {
		t.Fatal(err)
	}
	s := &fakeCluster{}
	server.Config.Handler = httpapi.Handler(httpapi.Options{
		Node:    s,
		Metrics: http.NotFoundHandler(),
		Gate:    httpauth.New(httpauth.Options{Token: "for operators", LocalToken: localToken}),
	})
	server.StartTLS()
	defer server.Close()
	caFile := filepath.Join(dir, "ca.crt")
	if err := os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
		0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TROUPE_ADMIN_ADDRESS", server.URL)
	t.Setenv("TROUPE_ADMIN_TOKEN", "")
	change := func(args ...string) error {
		c := rootCommand()
		c.SetOut(&strings.Builder{})
		c.SetErr(&strings.Builder{})
		c.SetArgs(append([]string{"cluster", "maintenance", "on", "3"}, args...))
		return c.Execute()
	}
	if err := change(); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("untrusted CA: got %v, want a certificate error", err)
	}
	if err := change("--ca", caFile); err != nil || len(s.requests) != 1 {
		t.Errorf("got error %v and requests %v, want one successful request", err, s.requests)
	}
	if err := change("--ca", caFile, "--token", "guess"); err == nil {
		t.Error("an invalid token fell back to the local token")
	}
	if err := change("--ca", caFile, "--address", strings.Replace(server.URL, "//", "//user:guess@", 1)); err == nil {
		t.Error("an invalid password fell back to the local token")
	}
	if err := os.Remove(localToken.File); err != nil {
		t.Fatal(err)
	}
	if err := change("--ca", caFile); err == nil || !strings.Contains(err.Error(), "admin.token") {
		t.Errorf("missing token file: got %v, want an error that mentions admin.token", err)
	}
}

// anyUser accepts every password.
type anyUser struct{ httpauth.Users }

func (anyUser) AuthenticatePassword(_ context.Context, _ netip.Addr, user, _ string) (authz.Principal, error) {
	return authz.Principal{Type: "User", Name: user}, nil
}

// On a secured node without an authorizer, a password does not permit changes.
func TestAdminClientUsesLocalTokenIfLoginIsInsufficient(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	localToken, err := httpauth.WriteLocalToken(t.TempDir(), server.Listener.Addr())
	if err != nil {
		t.Fatal(err)
	}
	s := &fakeCluster{}
	server.Config.Handler = httpapi.Handler(httpapi.Options{
		Node:    s,
		Metrics: http.NotFoundHandler(),
		Gate:    httpauth.New(httpauth.Options{DistrustLocalChanges: true, Users: anyUser{}, LocalToken: localToken}),
	})
	server.Start()
	defer server.Close()
	t.Setenv("TROUPE_ADMIN_ADDRESS", strings.Replace(server.URL, "//", "//alice:secret@", 1))
	t.Setenv("TROUPE_ADMIN_TOKEN", "")
	change := func() error {
		c := rootCommand()
		c.SetOut(&strings.Builder{})
		c.SetErr(&strings.Builder{})
		c.SetArgs([]string{"cluster", "maintenance", "on", "3"})
		return c.Execute()
	}

	if err := change(); err != nil || len(s.requests) != 1 {
		t.Errorf("got error %v and requests %v, want one successful request", err, s.requests)
	}

	if err := os.Remove(localToken.File); err != nil {
		t.Fatal(err)
	}
	if err := change(); err == nil || !strings.Contains(err.Error(), "require an admin token") {
		t.Errorf("missing token file: got %v, want a request for the token", err)
	}
}

func TestRegistryCommandUsesLocalToken(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	adminAddress := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	localToken, err := httpauth.WriteLocalToken(t.TempDir(), adminAddress, server.Listener.Addr())
	if err != nil {
		t.Fatal(err)
	}
	gate := httpauth.New(httpauth.Options{RequireAuthentication: true, LocalToken: localToken})
	server.Config.Handler = gate.RequireDescribe(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "[]") })
	server.Start()
	defer server.Close()
	list := func() error {
		c := rootCommand()
		c.SetOut(&strings.Builder{})
		c.SetErr(&strings.Builder{})
		c.SetArgs([]string{"registry", "subject", "list", "--registry", server.URL})
		return c.Execute()
	}

	if err := list(); err != nil {
		t.Error(err)
	}

	t.Setenv("TROUPE_X_SCHEMA_REGISTRY_BEARER_AUTH_TOKEN", "wrong")
	if err := list(); err == nil {
		t.Error("the local token hid invalid credentials")
	}
}

// The local token must not leak to another port through a forged challenge, a symlink or a
// redirect.
func TestLocalTokenSentOnlyToIssuingNode(t *testing.T) {
	t.Setenv("TROUPE_ADMIN_TOKEN", "")
	challenge := func(w http.ResponseWriter, file string) {
		w.Header().Set("WWW-Authenticate", fmt.Sprintf("Bearer token_file=%q", file))
		w.WriteHeader(http.StatusUnauthorized)
	}
	node, other := httptest.NewUnstartedServer(nil), httptest.NewUnstartedServer(nil)
	localToken, err := httpauth.WriteLocalToken(t.TempDir(), node.Listener.Addr())
	if err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(t.TempDir(), filepath.Base(localToken.File))
	if err := os.Symlink(localToken.File, link); err != nil {
		t.Skip(err)
	}
	node.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") == "":
			challenge(w, localToken.File)
		case r.URL.Path == "/away":
			http.Redirect(w, r, "http://"+other.Listener.Addr().String(), http.StatusFound)
		}
	})
	other.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Errorf("token leaked to another port at %s", r.URL.Path)
		}
		switch r.URL.Path {
		case "/link":
			challenge(w, link)
		case "/to-the-node":
			http.Redirect(w, r, "http://"+node.Listener.Addr().String(), http.StatusFound)
		default:
			challenge(w, localToken.File)
		}
	})
	for _, s := range []*httptest.Server{node, other} {
		s.Start()
		defer s.Close()
	}
	for _, c := range []struct {
		at, path string
		wantOK   bool
	}{
		{node.URL, "/", true}, {strings.Replace(node.URL, "127.0.0.1", "localhost", 1), "/", true},
		{node.URL, "/away", false},
		{other.URL, "/file", false}, {other.URL, "/link", false}, {other.URL, "/to-the-node", false},
	} {
		if _, err := (&adminClient{address: c.at}).requestBytes(t.Context(), http.MethodGet, c.path,
			nil); (err == nil) != c.wantOK {
			t.Errorf("%s%s: %v", c.at, c.path, err)
		}
	}
}
