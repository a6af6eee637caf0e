package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/storage/memory"
)

// guarded starts a broker whose HTTP is encrypted and asks who somebody is, and returns where that
// is and its authority's certificate. root may do everything, guest nothing.
func guarded(t *testing.T, audited string) (url, ca string) {
	t.Helper()
	dir := t.TempDir()
	write := func(name string, text []byte) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	a, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	chain, key, err := a.Issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	authority, _ := a.PEM()
	b, err := broker.Start(t.Context(), broker.Config{
		Node: node.Config{
			ID: 1, Dir: dir, Listeners: []node.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}},
			Control: node.Endpoint{Listen: "127.0.0.1:0"}, Bulk: node.Endpoint{Listen: "127.0.0.1:0"}, Settings: map[string]string{
				"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:root",
				"ssl.keystore.location": write("broker.pem", slices.Concat(chain, key)), "sasl.plain.users.file": write("users", []byte("root:secret\nguest:secret")),
			},
		},
		Environment: broker.WithNetwork(broker.InMemory(memory.New()), broker.NewNetwork(), 1), HTTP: "127.0.0.1:0", HTTPS: true, Audit: audit.Options{File: audited},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Kill(t.Context()) })
	select {
	case <-b.Ready():
	case <-time.After(2 * time.Minute):
		t.Fatal("it does not become ready")
	}
	return "https://" + b.Addresses().HTTP, write("ca.pem", authority)
}

// A node that is encrypted and asks who somebody is, is operated by users who may, and from its own
// machine; who may not is told so, and is in the audit log.
func TestAGuardedNodeIsOperated(t *testing.T) {
	audited := filepath.Join(t.TempDir(), "audit")
	url, ca := guarded(t, audited)
	as := func(user string) string { return strings.Replace(url, "//", "//"+user+"@", 1) }
	for _, c := range []struct{ address, args, want string }{
		{as("root:secret"), "cluster maintenance on 1", ""},
		{as("guest:secret"), "cluster maintenance on 1", "User:guest may not change the cluster"},
		{as("guest:secret"), "cluster status", "User:guest may not see how the cluster is"},
		{as("root:guess"), "cluster status", "wrong user or password"},
		{url, "cluster maintenance off 1", ""}, // by the token that the node has written
		{url, "storage verify", ""},
	} {
		troupe := rootCommand()
		troupe.SetOut(io.Discard)
		troupe.SetErr(io.Discard)
		troupe.SetArgs(append(strings.Fields(c.args), "--address", c.address, "--ca", ca))
		if err := troupe.Execute(); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s at %s: %v, want %q", c.args, c.address, err, c.want)
		}
	}
	a := adminClient{caFile: ca}
	if asker, err := a.newHTTPClient(); err != nil || !a.checkClock(t.Context(), asker, url).Passed() {
		t.Errorf("a self-test does not hear the node: %v", err)
	}
	for end := time.Now().Add(time.Minute); ; <-time.After(time.Millisecond) {
		text, err := os.ReadFile(audited)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), "User:guest") && strings.Contains(string(text), "POST /admin/maintenance") {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("who was refused is not in the audit log: %s", text)
		}
	}
}
