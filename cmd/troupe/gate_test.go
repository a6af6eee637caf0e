package main

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker/httpapi"
	"github.com/troupe-mq/troupe/actors/broker/httpauth"
)

// A node that takes changes from operators only, over TLS, is operated from its own machine without
// a word about who asks: the command line reads the token that the node has written.
func TestTheCommandLineFindsTheNodesToken(t *testing.T) {
	dir := t.TempDir()
	server := httptest.NewUnstartedServer(nil)
	own, err := httpauth.WriteOwnToken(dir, server.Listener.Addr())
	if err != nil {
		t.Fatal(err)
	}
	s := &stagedCluster{}
	server.Config.Handler = httpapi.Handler(httpapi.Options{Node: s, Metrics: http.NotFoundHandler(), Gate: httpauth.New(httpauth.Options{Token: "for operators", Own: own})})
	server.StartTLS()
	defer server.Close()
	authority := filepath.Join(dir, "ca.crt")
	if err := os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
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
		t.Errorf("an authority that nobody has named: %v", err)
	}
	if err := change("--ca", authority); err != nil || len(s.asked) != 1 {
		t.Errorf("%v; asked for %v", err, s.asked)
	}
	if err := change("--ca", authority, "--token", "guess"); err == nil {
		t.Error("a wrong token is replaced by the node's own")
	}
	if err := change("--ca", authority, "--address", strings.Replace(server.URL, "//", "//user:guess@", 1)); err == nil {
		t.Error("a wrong password is replaced by the node's own token")
	}
	if err := os.Remove(own.File); err != nil {
		t.Fatal(err)
	}
	if err := change("--ca", authority); err == nil || !strings.Contains(err.Error(), "admin.token") {
		t.Errorf("who cannot read the token: %v", err)
	}
}

// The node's token goes to the node that wrote it: not to another port that asks for it, however
// that comes by the question, and not to where the node's port points.
func TestTheNodesTokenGoesToNobodyElse(t *testing.T) {
	t.Setenv("TROUPE_ADMIN_TOKEN", "")
	asks := func(w http.ResponseWriter, file string) {
		w.Header().Set("WWW-Authenticate", fmt.Sprintf("Bearer token_file=%q", file))
		w.WriteHeader(http.StatusUnauthorized)
	}
	node, other := httptest.NewUnstartedServer(nil), httptest.NewUnstartedServer(nil)
	own, err := httpauth.WriteOwnToken(t.TempDir(), node.Listener.Addr())
	if err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(t.TempDir(), filepath.Base(own.File))
	if err := os.Symlink(own.File, link); err != nil {
		t.Skip(err)
	}
	node.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") == "":
			asks(w, own.File)
		case r.URL.Path == "/away":
			http.Redirect(w, r, "http://"+other.Listener.Addr().String(), http.StatusFound)
		}
	})
	other.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Errorf("another port is sent the token, at %s", r.URL.Path)
		}
		switch r.URL.Path {
		case "/link":
			asks(w, link)
		case "/to-the-node":
			http.Redirect(w, r, "http://"+node.Listener.Addr().String(), http.StatusFound)
		default:
			asks(w, own.File)
		}
	})
	for _, s := range []*httptest.Server{node, other} {
		s.Start()
		defer s.Close()
	}
	for _, c := range []struct {
		at, path string
		answered bool
	}{
		{node.URL, "/", true}, {strings.Replace(node.URL, "127.0.0.1", "localhost", 1), "/", true}, {node.URL, "/away", false},
		{other.URL, "/file", false}, {other.URL, "/link", false}, {other.URL, "/to-the-node", false},
	} {
		if _, err := (&adminClient{address: c.at}).requestBytes(t.Context(), http.MethodGet, c.path, nil); (err == nil) != c.answered {
			t.Errorf("%s%s: %v", c.at, c.path, err)
		}
	}
}
