package broker_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// tryOpenListener starts a broker on dir with an external PLAINTEXT listener, and returns Start's
// error.
func tryOpenListener(t *testing.T, dir string, insecure bool) error {
	t.Helper()
	c := newConfig(1, dir)
	c.Listeners[0].Listen = ":0"
	c.Insecure = insecure

	b, err := broker.Start(t.Context(), c)
	if err == nil {
		waitReady(t, b)
		stopBrokers(t, b)
	}
	return err
}

func TestSecuredDirectoryNeedsOptOut(t *testing.T) {
	c := newConfig(1, t.TempDir())
	c.Listeners[0].Name = "SASL_PLAINTEXT"
	b := startBroker(t, c)
	waitReady(t, b)
	stopBrokers(t, b)

	if err := tryOpenListener(t, c.DataDir, false); err == nil || !strings.Contains(err.Error(), "Config.Insecure") {
		t.Fatalf("got error %v, want a request for the opt-out", err)
	}
	if err := tryOpenListener(t, c.DataDir, true); err != nil {
		t.Fatalf("with the opt-out: %v", err)
	}
}

// Earlier releases wrote no mark. The users and ACLs are only in the log, after the last
// checkpoint.
func TestUnmarkedDirectoryIsSecuredByUsersOrACLs(t *testing.T) {
	key := make([]byte, 32)
	user := metadata.Credential{
		User: "alice", Mechanism: sasl.ScramMechanisms[0], Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096,
	}
	acl := metadata.ACL{Kind: 2, Pattern: 3, Name: "t", Principal: "User:alice", Host: "*", Operation: 3, Permission: 3}

	for name, command := range map[string]*metadata.Command{
		"neither": nil,
		"user":    {AlterCredentials: &metadata.AlterCredentials{Set: []metadata.Credential{user}, Secret: key}},
		"ACL":     {CreateACLs: &metadata.CreateACLs{ACLs: []metadata.ACL{acl}}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			b := startBroker(t, newConfig(1, dir))
			waitReady(t, b)
			if command != nil {
				if result, err := hooks.Node(b).Submit(polltest.Context(t), *command); err != nil || result.Err != nil {
					t.Fatal(err, result.Err)
				}
			}
			if err := b.Kill(polltest.Context(t)); err != nil {
				t.Fatal(err)
			}
			if err := os.RemoveAll(filepath.Join(dir, "UNSECURED")); err != nil {
				t.Fatal(err)
			}

			err := tryOpenListener(t, dir, false)

			isRejected := err != nil && strings.Contains(err.Error(), dir+" contains users or ACLs")
			if wantRejected := command != nil; isRejected != wantRejected || (err != nil && !isRejected) {
				t.Errorf("got error %v, want a rejection = %t", err, wantRejected)
			}
		})
	}
}
