package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// checked runs 'troupe server --check-config' and returns all that it says.
func checked(t *testing.T, args ...string) (string, error) {
	t.Helper()
	c, out := rootCommand(), &strings.Builder{}
	c.SetOut(out)
	c.SetErr(out)
	c.SetArgs(append([]string{"server", "--check-config"}, args...))
	err := c.Execute()
	return out.String(), err
}

// A new node asks at each door that others reach who comes in, or is told that it need not. A node
// that has a store starts with a warning: an upgrade is no outage.
func TestANewNodeHasNoOpenDoor(t *testing.T) {
	lived := t.TempDir()
	if err := os.Mkdir(filepath.Join(lived, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
	aside := t.TempDir()
	if err := os.Mkdir(filepath.Join(aside, "store.damaged-1"), 0o700); err != nil {
		t.Fatal(err)
	}
	empty, none := t.TempDir(), filepath.Join(t.TempDir(), "data")
	for _, c := range []struct {
		dir              string
		args             []string
		refused, warning bool
	}{
		{dir: none, refused: true},
		{dir: empty, refused: true},
		{dir: lived, warning: true},
		{dir: aside, warning: true},
		{dir: none, args: []string{"--security.insecure=true"}},
		{dir: lived, args: []string{"--security.insecure=true"}},
		{dir: none, args: []string{"--listeners=PLAINTEXT://localhost:9092"}},
		{dir: none, args: []string{"--listeners=PLAINTEXT://127.0.0.1:9092,IN://[::1]:9192", "--set=listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:PLAINTEXT"}},
		{dir: none, args: []string{"--listeners=PLAINTEXT://127.0.0.1:9092,IN://10.0.0.1:9192", "--set=listener.security.protocol.map=PLAINTEXT:PLAINTEXT,IN:PLAINTEXT"}, refused: true},
		{dir: none, args: []string{"--listeners=SASL_PLAINTEXT://:9092"}},
	} {
		said, err := checked(t, append(c.args, "--data.dir="+c.dir)...)
		if (err != nil) != c.refused || strings.Contains(said, "warning: others reach PLAINTEXT://:9092") != c.warning {
			t.Errorf("%+v: %v\n%s", c, err, said)
		}
		if err == nil {
			continue
		}
		for _, way := range []string{"troupe tls init", "troupe tls node 1", "--listeners PLAINTEXT://localhost:9092", "security.insecure: true"} {
			if !strings.Contains(err.Error(), way) {
				t.Errorf("no word of %q: %v", way, err)
			}
		}
	}
}

// Who is taken for a peer may do everything, whatever clients are asked: those doors count, too.
func TestANewNodeHasNoOpenDoorForPeers(t *testing.T) {
	lived := t.TempDir()
	if err := os.Mkdir(filepath.Join(lived, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
	mustTLS(t, lived, "init")
	mustTLS(t, lived, "node", "1")
	const peers = "--peers=1@a.example:9093,2@b.example:9093,3@c.example:9093"
	own, by := "--peer.tls.certificate="+filepath.Join(lived, "node-1.crt")+","+filepath.Join(lived, "node-1.key"), "--peer.tls.authorities="+filepath.Join(lived, "ca.crt")
	for _, c := range []struct {
		args []string
		open string
	}{
		{args: nil},
		{args: []string{peers}, open: "control.listen :9093 and bulk.listen :9095"},
		{args: []string{"--join=a.example:9093"}, open: "control.listen :9093 and bulk.listen :9095"},
		{args: []string{"--bulk.listen=10.0.0.1:9095"}, open: "bulk.listen 10.0.0.1:9095"},
		{args: []string{peers, "--security.insecure=true"}},
		{args: []string{peers, own, by}},
		{args: []string{peers, own, by, "--peer.tls.stage=offered"}, open: "control.listen :9093"},
		{args: []string{peers, own, by, "--peer.tls.stage=accepted"}, open: "control.listen :9093"},
	} {
		args := append(c.args, "--listeners=SASL_PLAINTEXT://:9092")
		_, err := checked(t, append(args, "--data.dir="+t.TempDir())...)
		if (err != nil) != (c.open != "") || err != nil && !strings.Contains(err.Error(), "others reach "+c.open) {
			t.Errorf("a new node, %+v: %v", c, err)
		}
		said, err := checked(t, append(args, "--data.dir="+lived)...)
		if err != nil || strings.Contains(said, "warning: others reach "+c.open) != (c.open != "") {
			t.Errorf("a node with a store, %+v: %v\n%s", c, err, said)
		}
	}
}

// What is there to begin with starts, and says what it means.
func TestExamplesStart(t *testing.T) {
	for _, file := range []string{"troupe.yaml", "packages/troupe.yaml"} {
		said, err := checked(t, "--config=../../deploy/"+file, "--data.dir="+filepath.Join(t.TempDir(), "data"))
		if err != nil || strings.Contains(said, "warning") {
			t.Errorf("%s: %v\n%s", file, err, said)
		}
	}
}

// The two commands that a new node names print what makes it start.
func TestTwoCommandsCloseTheDoor(t *testing.T) {
	dir := t.TempDir()
	mustTLS(t, dir, "init")
	_, said, _ := strings.Cut(mustTLS(t, dir, "node", "1"), "\n\n")
	settings, _, _ := strings.Cut(said, "\n\n")
	file := filepath.Join(dir, "troupe.yaml")
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	if said, err := checked(t, "--config="+file, "--data.dir="+filepath.Join(dir, "data")); err != nil || strings.Contains(said, "warning") {
		t.Errorf("%v\n%s", err, said)
	}
	open := strings.ReplaceAll(settings, "required", "none")
	if err := os.WriteFile(file, []byte(open), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := checked(t, "--config="+file, "--data.dir="+filepath.Join(dir, "data")); err == nil {
		t.Error("a listener by TLS that asks nobody who they are is taken for closed")
	}
}
