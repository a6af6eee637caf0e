package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// runCheckConfig runs 'troupe server --check-config' and returns its combined output.
func runCheckConfig(t *testing.T, args ...string) (string, error) {
	t.Helper()
	c, out := rootCommand(), &strings.Builder{}
	c.SetOut(out)
	c.SetErr(out)
	c.SetArgs(append([]string{"server", "--check-config"}, args...))
	err := c.Execute()
	return out.String(), err
}

// The upgrade guide relies on --check-config to find a build that cannot start the node.
func TestCheckConfigRejectsWhatTheBuildCannotOpen(t *testing.T) {
	old := t.TempDir()
	if err := os.MkdirAll(filepath.Join(old, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(old, "store", "MANIFEST"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for arg, want := range map[string]string{
		"--data.dir=" + old:                   "unsupported data directory format",
		"--set=object.store.url=ftp://bucket": "unsupported object store URL scheme",
	} {
		_, err := runCheckConfig(t, "--listeners=PLAINTEXT://127.0.0.1:9092", arg)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", arg, err, want)
		}
	}
}

// Only a new node could form a separate cluster, so a member needs neither peers nor join.
func TestCheckConfigRequiresPeersOnlyOnNewNode(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(t.TempDir(), "server.properties")
	const properties = "node.id=1\nprocess.roles=broker\ncontroller.quorum.voters=9@controller:9093\n"
	if err := os.WriteFile(file, []byte(properties), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"--config=" + file, "--data.dir=" + dir, "--listeners=PLAINTEXT://127.0.0.1:9092"}
	store, err := badger.Open(badger.Options{Dir: filepath.Join(dir, "store"), Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()

	if err := store.WriteNode(storage.Node{NodeID: 1}); err != nil {
		t.Fatal(err)
	}
	if _, err := runCheckConfig(t, args...); err == nil || !strings.Contains(err.Error(), "initial members") {
		t.Errorf("node that has not joined: got error %v, want a request for the initial members", err)
	}

	for name, record := range map[string]storage.Node{
		"member":       {NodeID: 1, BootstrapMembers: map[storage.NodeID]uint64{1: 7}},
		"retired disk": {NodeID: 1, RetiredIncarnation: 7},
	} {
		if err := store.WriteNode(record); err != nil {
			t.Fatal(err)
		}
		if _, err := runCheckConfig(t, args...); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A new node rejects external listeners without authentication unless security.insecure is set. An
// existing node only warns, so upgrades cause no outage.
func TestInsecureClientListenerRejectedOnNewNode(t *testing.T) {
	existing := t.TempDir()
	if err := os.Mkdir(filepath.Join(existing, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
	quarantined := t.TempDir()
	if err := os.Mkdir(filepath.Join(quarantined, "store.quarantined-1"), 0o700); err != nil {
		t.Fatal(err)
	}
	empty, none := t.TempDir(), filepath.Join(t.TempDir(), "data")
	for _, c := range []struct {
		dir               string
		args              []string
		rejected, warning bool
	}{
		{dir: none, rejected: true},
		{dir: empty, rejected: true},
		{dir: existing, warning: true},
		{dir: quarantined, warning: true},
		{dir: none, args: []string{"--security.insecure=true"}},
		{dir: existing, args: []string{"--security.insecure=true"}},
		{dir: none, args: []string{"--listeners=PLAINTEXT://localhost:9092"}},
		{
			dir: none,
			args: []string{
				"--listeners=PLAINTEXT://127.0.0.1:9092,IN://[::1]:9192",
				"--set=listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:PLAINTEXT",
			},
		},
		{
			dir: none,
			args: []string{
				"--listeners=PLAINTEXT://127.0.0.1:9092,IN://10.0.0.1:9192",
				"--set=listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:PLAINTEXT",
			},
			rejected: true,
		},
		{dir: none, args: []string{"--listeners=SASL_PLAINTEXT://:9092"}},
	} {
		output, err := runCheckConfig(t, append(c.args, "--data.dir="+c.dir)...)
		if (err != nil) != c.rejected ||
			strings.Contains(output,
				"warning: no authentication on externally reachable PLAINTEXT://:9092") != c.warning {
			t.Errorf("%+v: %v\n%s", c, err, output)
		}
		if err == nil {
			continue
		}
		for _, remedy := range []string{
			"troupe tls init", "troupe tls node 1", "--listeners PLAINTEXT://localhost:9092", "security.insecure: true",
		} {
			if !strings.Contains(err.Error(), remedy) {
				t.Errorf("error does not mention %q: %v", remedy, err)
			}
		}
	}
}

// Peers have full access regardless of client authentication, so peer listeners are checked too.
func TestInsecurePeerListenerRejectedOnNewNode(t *testing.T) {
	existing := t.TempDir()
	if err := os.Mkdir(filepath.Join(existing, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
	mustTLS(t, existing, "init")
	mustTLS(t, existing, "node", "1")
	const peers = "--peers=1@a.example:9093,2@b.example:9093,3@c.example:9093"
	certFlag, caFlag := "--peer.tls.certificate="+filepath.Join(existing, "node-1.crt")+","+
		filepath.Join(existing, "node-1.key"), "--peer.tls.ca="+filepath.Join(existing, "ca.crt")
	for _, c := range []struct {
		args []string
		open string
	}{
		{args: nil},
		{args: []string{peers}, open: "control.listen :9093 and bulk.listen :9095"},
		{args: []string{"--join=a.example:9093"}, open: "control.listen :9093 and bulk.listen :9095"},
		{args: []string{"--bulk.listen=10.0.0.1:9095"}, open: "bulk.listen 10.0.0.1:9095"},
		{args: []string{peers, "--security.insecure=true"}},
		{args: []string{peers, certFlag, caFlag}},
		{args: []string{peers, certFlag, caFlag, "--peer.tls.stage=offered"}, open: "control.listen :9093"},
		{args: []string{peers, certFlag, caFlag, "--peer.tls.stage=accepted"}, open: "control.listen :9093"},
	} {
		args := append(c.args, "--listeners=SASL_PLAINTEXT://:9092")
		_, err := runCheckConfig(t, append(args, "--data.dir="+t.TempDir())...)
		if (err != nil) != (c.open != "") ||
			err != nil && !strings.Contains(err.Error(), "no authentication on externally reachable "+c.open) {
			t.Errorf("a new node, %+v: %v", c, err)
		}
		output, err := runCheckConfig(t, append(args, "--data.dir="+existing)...)
		if err != nil ||
			strings.Contains(output, "warning: no authentication on externally reachable "+c.open) != (c.open != "") {
			t.Errorf("a node with a store, %+v: %v\n%s", c, err, output)
		}
	}
}

// The shipped configurations validate without warnings.
func TestExampleConfigsAreValid(t *testing.T) {
	for _, file := range []string{"troupe.yaml", "packages/troupe.yaml"} {
		output, err := runCheckConfig(t, "--config=../../deploy/"+file,
			"--data.dir="+filepath.Join(t.TempDir(), "data"))
		if err != nil || strings.Contains(output, "warning") {
			t.Errorf("%s: %v\n%s", file, err, output)
		}
	}
}

// The TLS commands suggested by the startup error print settings that pass validation together
// with the listener and first user of the deployment guide.
func TestTLSNodePrintsSecureConfig(t *testing.T) {
	dir := t.TempDir()
	mustTLS(t, dir, "init")
	_, output, _ := strings.Cut(mustTLS(t, dir, "node", "1"), "\n\n")
	settings, _, _ := strings.Cut(output, "\n\n")

	users := filepath.Join(dir, "bootstrap-users")
	if err := os.WriteFile(users, []byte("admin:0123456789abcdef\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	secure := settings + "\nlisteners: SASL_SSL://:9092\nsasl.scram.bootstrap.users.file: " + users
	file := filepath.Join(dir, "troupe.yaml")
	if err := os.WriteFile(file, []byte(secure), 0o600); err != nil {
		t.Fatal(err)
	}
	if output, err := runCheckConfig(t, "--config="+file, "--data.dir="+filepath.Join(dir, "data")); err != nil ||
		strings.Contains(output, "warning") {
		t.Errorf("%v\n%s", err, output)
	}

	open := settings + "\nlisteners: SSL://:9092"
	if err := os.WriteFile(file, []byte(open), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := runCheckConfig(t, "--config="+file, "--data.dir="+filepath.Join(dir, "data")); err == nil {
		t.Error("a TLS listener without client authentication was accepted")
	}
}

func TestCheckConfigReportsIgnoredJAASOptions(t *testing.T) {
	output, err := runCheckConfig(t, "--security.insecure=true", "--data.dir="+t.TempDir(),
		"--set=sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "+
			`user_a="hunter2" debug="true";`)
	if err != nil || !strings.Contains(output, "warning: ignoring JAAS options") ||
		strings.Contains(output, "hunter2") {
		t.Errorf("got %q, %v, want a warning without the password", output, err)
	}
}
