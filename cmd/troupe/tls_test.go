package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// makesTLS runs 'troupe tls' in a directory.
func makesTLS(t *testing.T, dir string, args ...string) (string, error) {
	t.Helper()
	c := rootCommand()
	var out bytes.Buffer
	c.SetOut(&out)
	c.SetArgs(append([]string{"tls", "--dir", dir}, args...))
	err := c.Execute()
	return out.String(), err
}

func mustTLS(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, err := makesTLS(t, dir, args...)
	if err != nil {
		t.Fatalf("troupe tls %v: %v", args, err)
	}
	return out
}

// identity opens what a node is given, and returns whom it names.
func identity(t *testing.T, dir, node string) (*certs.Identity, certs.Member) {
	t.Helper()
	at := func(name string) string { return filepath.Join(dir, name) }
	s, err := loadPeerIdentity(config.PeerTLS{Certificate: at(node+".crt") + "," + at(node+".key"), CAFile: at(caCertFile)}, 3)
	if err != nil {
		t.Fatal(err)
	}
	m, err := certs.MemberOf(s.Get().Leaf())
	if err != nil {
		t.Fatal(err)
	}
	return s.Get(), m
}

// An authority is replaced while whatever either of them issued is taken.
func TestAnAuthorityIsMadeAndReplaced(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "tls")
	if _, err := makesTLS(t, dir, "node", "1"); err == nil || !strings.Contains(err.Error(), "troupe tls init") {
		t.Errorf("without an authority: %v", err)
	}
	mustTLS(t, dir, "init", "--cluster", "orders")
	if _, err := makesTLS(t, dir, "init"); err == nil {
		t.Error("an authority was overwritten")
	}
	if out := mustTLS(t, dir, "node", "3", "--host", "a.example.com"); !strings.Contains(out, "peer.tls.certificate: ") {
		t.Errorf("what to set is not told: %s", out)
	}
	if i, err := os.Stat(filepath.Join(dir, "node-3.key")); err != nil || i.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", i, err)
	}
	taken := func(by, whose *certs.Identity) bool {
		return certs.Verify(whose.Leaf(), nil, by.Authorities) == nil
	}
	old, m := identity(t, dir, "node-3")
	if want := (certs.Member{Cluster: "orders", Node: 3}); m != want || !taken(old, old) {
		t.Errorf("the certificate is of %+v", m)
	}
	mustTLS(t, dir, "renew-authority")
	mustTLS(t, dir, "renew-authority") // by somebody in doubt
	both, _ := identity(t, dir, "node-3")
	mustTLS(t, dir, "node", "3")
	next, _ := identity(t, dir, "node-3")
	if !taken(both, old) || !taken(both, next) || taken(old, next) {
		t.Error("while one takes the place of the other, both are to be taken, and whoever does not know the next refuses it")
	}
	mustTLS(t, dir, "forget-old-authority")
	if last, _ := identity(t, dir, "node-3"); taken(last, old) || !taken(last, next) {
		t.Error("the old authority is still trusted")
	}
	mustTLS(t, dir, "user", "alice")
	if _, err := makesTLS(t, dir, "user", "../alice"); err == nil {
		t.Error("a file outside of the directory was written")
	}
}

// A node that runs goes on with what its peers take: not with the certificate of another node, of
// another cluster, or of an authority that it was not told of.
func TestANodeKeepsACertificateThatItsPeersTake(t *testing.T) {
	dir, there := filepath.Join(t.TempDir(), "here"), filepath.Join(t.TempDir(), "there")
	mustTLS(t, dir, "init", "--cluster", "orders")
	mustTLS(t, dir, "node", "1")
	mustTLS(t, dir, "node", "2")
	mustTLS(t, there, "init", "--cluster", "bills")
	mustTLS(t, there, "node", "1")
	own := func(name string) string { return filepath.Join(t.TempDir(), name) }
	pair, authority := own("own.pem"), own("ca.crt")
	give := func(dir, node, ca string) {
		t.Helper()
		for to, names := range map[string][]string{pair: {node + ".key", node + ".crt"}, authority: {ca}} {
			var text []byte
			for _, name := range names {
				b, err := os.ReadFile(filepath.Join(dir, name))
				if err != nil {
					t.Fatal(err)
				}
				text = append(text, b...)
			}
			if err := os.WriteFile(to, text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	give(dir, "node-1", caCertFile)
	source, err := loadPeerIdentity(config.PeerTLS{Certificate: pair, CAFile: authority}, 1)
	if err != nil {
		t.Fatal(err)
	}
	first := source.Get()
	refuses := func(why string) {
		t.Helper()
		if _, err := source.Look(); err == nil || !strings.Contains(err.Error(), why) || source.Get() != first {
			t.Errorf("%v, want %q", err, why)
		}
	}
	give(dir, "node-2", caCertFile)
	refuses("of node 2, and this is node 1")
	give(there, "node-1", caCertFile)
	refuses(`of the cluster "bills"`)
	mustTLS(t, dir, "renew-authority")
	mustTLS(t, dir, "forget-old-authority")
	give(dir, "node-1", caCertFile)
	refuses("unknown authority")
	mustTLS(t, dir, "node", "1")
	give(dir, "node-1", caCertFile)
	if changed, err := source.Look(); !changed || err != nil {
		t.Errorf("its own is not taken: %t, %v", changed, err)
	}
}
