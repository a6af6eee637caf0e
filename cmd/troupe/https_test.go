package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
	_ "github.com/troupe-mq/troupe/storage/storagetest/racetest" // protoactor races on the gRPC logger
)

// startSecureBroker starts a broker with HTTPS and authorization, and returns it with its CA file.
// The user root is a super user and guest has no permissions.
func startSecureBroker(t *testing.T, auditFile string) (b *broker.Broker, ca string) {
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
	b, err = broker.Start(t.Context(), broker.Config{
		NodeID:   1,
		DataDir:  dir,
		LogLevel: new(slog.LevelVar),
		Listeners: []broker.Listener{
			{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}, {Name: "SASL_SSL", Listen: "127.0.0.1:0"},
		},
		Control: broker.Endpoint{Listen: "127.0.0.1:0"},
		Bulk:    broker.Endpoint{Listen: "127.0.0.1:0"},
		Settings: map[string]string{
			"authorizer.class.name":       "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"delegation.token.secret.key": "key",
			"object.store.url":            objstore.FileURL(t.TempDir()),
			"sasl.enabled.mechanisms":     "PLAIN",
			"super.users":                 "User:root",
			"ssl.keystore.location":       write("broker.pem", slices.Concat(chain, key)),
			"sasl.plain.users.file":       write("users", []byte("root:secret\nguest:secret")),
		},
		HTTP:  "127.0.0.1:0",
		HTTPS: true,
		Internal: &hooks.Options{
			Env:   hooks.WithNetwork(hooks.InMemory(memory.New()), transport.NewNetwork(), 1),
			Audit: audit.Options{File: auditFile},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	killOnCleanup(t, b)
	polltest.Receive(t, "the broker is ready", b.Ready())
	return b, write("ca.pem", authority)
}

// killOnCleanup stops b when the test ends, and waits until it no longer writes files.
func killOnCleanup(t *testing.T, b *broker.Broker) {
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), polltest.HangTimeout)
		defer cancel()
		if err := b.Kill(ctx); err != nil {
			t.Errorf("stop the broker: %v", err)
		}
	})
}

// The admin API accepts authorized users and the local token. Denied requests return an error and
// appear in the audit log.
func TestAdminAPIAuthorizationOverHTTPS(t *testing.T) {
	auditFile := filepath.Join(t.TempDir(), "audit")
	b, ca := startSecureBroker(t, auditFile)
	url := "https://" + b.Addresses().HTTP
	as := func(user string) string { return strings.Replace(url, "//", "//"+user+"@", 1) }
	for _, c := range []struct{ address, args, want string }{
		{as("root:secret"), "cluster maintenance on 1", ""},
		{as("guest:secret"), "cluster maintenance on 1", "User:guest is not authorized to change the cluster"},
		{as("guest:secret"), "cluster status", "User:guest is not authorized to view cluster status"},
		{as("root:guess"), "cluster status", "wrong user or password"},
		{url, "cluster maintenance off 1", ""}, // uses the local token
		{url, "storage verify", ""},
	} {
		troupe := rootCommand()
		troupe.SetOut(io.Discard)
		troupe.SetErr(io.Discard)
		troupe.SetArgs(append(strings.Fields(c.args), "--address", c.address, "--ca", ca))
		if err := troupe.Execute(); (err == nil) != (c.want == "") ||
			err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s at %s: %v, want %q", c.args, c.address, err, c.want)
		}
	}
	a := adminClient{caFile: ca}
	if result := a.checkClock(t.Context(), url); !result.Passed() {
		t.Errorf("clock self-test over HTTPS failed: %+v", result)
	}

	polltest.Eventually(t, "the denied request is audited", func(context.Context) error {
		text, err := os.ReadFile(auditFile)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), "User:guest") && strings.Contains(string(text), "POST /admin/maintenance") {
			return nil
		}
		return fmt.Errorf("audit log: %s", text)
	})
}
