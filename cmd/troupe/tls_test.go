package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// runTLS runs 'troupe tls' with the given CA directory.
func runTLS(t *testing.T, dir string, args ...string) (string, error) {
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
	out, err := runTLS(t, dir, args...)
	if err != nil {
		t.Fatalf("troupe tls %v: %v", args, err)
	}
	return out
}

// loadTestIdentity loads a node's certificate files and returns its identity and cluster
// membership.
func loadTestIdentity(t *testing.T, dir, node string) (*certs.Identity, certs.Member) {
	t.Helper()
	at := func(name string) string { return filepath.Join(dir, name) }
	s, err := loadPeerIdentity(config.PeerTLS{
		Certificate: at(node+".crt") + "," + at(node+".key"), CAFile: at(caCertFile),
	}, 3)
	if err != nil {
		t.Fatal(err)
	}
	m, err := certs.MemberOf(s.Get().Leaf())
	if err != nil {
		t.Fatal(err)
	}
	return s.Get(), m
}

// Certificates from both CAs are trusted during rotation.
func TestCARotation(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "tls")
	if _, err := runTLS(t, dir, "node", "1"); err == nil || !strings.Contains(err.Error(), "troupe tls init") {
		t.Errorf("missing CA: got %v, want a hint to run init", err)
	}
	mustTLS(t, dir, "init", "--cluster", "orders")
	if _, err := runTLS(t, dir, "init"); err == nil {
		t.Error("an existing CA was overwritten")
	}
	if out := mustTLS(t, dir, "node", "3", "--host", "a.example.com"); !strings.Contains(out,
		"peer.tls.certificate: ") {
		t.Errorf("output does not list the settings: %s", out)
	}
	if i, err := os.Stat(filepath.Join(dir, "node-3.key")); err != nil || i.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", i, err)
	}
	trusts := func(verifier, subject *certs.Identity) bool {
		return certs.Verify(subject.Leaf(), nil, verifier.Authorities) == nil
	}
	old, m := loadTestIdentity(t, dir, "node-3")
	if want := (certs.Member{Cluster: "orders", Node: 3}); m != want || !trusts(old, old) {
		t.Errorf("certificate is untrusted or has the wrong member: %+v", m)
	}
	mustTLS(t, dir, "rotate-ca")
	mustTLS(t, dir, "rotate-ca") // Repeating the command must be safe.
	both, _ := loadTestIdentity(t, dir, "node-3")
	mustTLS(t, dir, "node", "3")
	next, _ := loadTestIdentity(t, dir, "node-3")
	if !trusts(both, old) || !trusts(both, next) || trusts(old, next) {
		t.Error("want the rotation bundle to trust both CAs and the old bundle to reject the new CA")
	}
	mustTLS(t, dir, "remove-old-ca", "--yes")
	if last, _ := loadTestIdentity(t, dir, "node-3"); trusts(last, old) || !trusts(last, next) {
		t.Error("the old authority is still trusted")
	}
	mustTLS(t, dir, "user", "alice")
	if _, err := runTLS(t, dir, "user", "../alice"); err == nil {
		t.Error("a file outside of the directory was written")
	}
}

// A running node rejects a reloaded certificate from another node, another cluster or an untrusted
// CA, and retains its identity.
func TestPeerIdentityRejectsInvalidReload(t *testing.T) {
	dir, otherDir := filepath.Join(t.TempDir(), "here"), filepath.Join(t.TempDir(), "there")
	mustTLS(t, dir, "init", "--cluster", "orders")
	mustTLS(t, dir, "node", "1")
	mustTLS(t, dir, "node", "2")
	mustTLS(t, otherDir, "init", "--cluster", "bills")
	mustTLS(t, otherDir, "node", "1")
	tempFile := func(name string) string { return filepath.Join(t.TempDir(), name) }
	pair, authority := tempFile("own.pem"), tempFile("ca.crt")
	install := func(dir, node, ca string) {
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
	install(dir, "node-1", caCertFile)
	source, err := loadPeerIdentity(config.PeerTLS{Certificate: pair, CAFile: authority}, 1)
	if err != nil {
		t.Fatal(err)
	}
	first := source.Get()
	expectRejected := func(want string) {
		t.Helper()
		if _, err := source.Reload(); err == nil || !strings.Contains(err.Error(), want) || source.Get() != first {
			t.Errorf("%v, want %q", err, want)
		}
	}
	install(dir, "node-2", caCertFile)
	expectRejected("for node 2, but this is node 1")
	install(otherDir, "node-1", caCertFile)
	expectRejected(`belongs to cluster "bills"`)
	mustTLS(t, dir, "rotate-ca")
	mustTLS(t, dir, "remove-old-ca", "--yes")
	install(dir, "node-1", caCertFile)
	expectRejected("unknown authority")
	mustTLS(t, dir, "node", "1")
	install(dir, "node-1", caCertFile)
	if changed, err := source.Reload(); !changed || err != nil {
		t.Errorf("valid certificate was not loaded: changed=%t, %v", changed, err)
	}
}

// An operator who applies the printed settings must not replace the node's client authentication.
func TestTLSNodeSuggestsOnlyCertificateSettings(t *testing.T) {
	dir := t.TempDir()
	mustTLS(t, dir, "init")
	out := mustTLS(t, dir, "node", "1")

	for _, setting := range []string{"ssl.keystore.location:", "peer.tls.certificate:", "peer.tls.ca:"} {
		if !strings.Contains(out, setting) {
			t.Errorf("output lacks %q:\n%s", setting, out)
		}
	}
	for _, setting := range []string{"listeners:", "ssl.client.auth:"} {
		if strings.Contains(out, setting) {
			t.Errorf("output suggests %q:\n%s", setting, out)
		}
	}
}

func TestTLSNodeRetainsHosts(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "node-1.crt")
	mustTLS(t, dir, "init")
	issue := func(step, flags string, want ...string) {
		t.Helper()
		out := mustTLS(t, dir, strings.Fields("node 1 "+flags)...)

		got, err := certs.ReadHosts(file)
		slices.Sort(got)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got hosts %v and error %v, want %v", step, got, err, want)
		}
		if list := "hosts: " + strings.Join(want, ", ") + "\n"; !strings.Contains(out, list) {
			t.Errorf("%s: got output %q, want %q in it", step, out, list)
		}
	}

	issue("first certificate", "--host public.example --host ::1", "::1", "public.example")
	issue("renewal", "", "::1", "public.example")
	issue("added host", "--host ::1 --host private.example", "::1", "private.example", "public.example")

	if err := os.WriteFile(file, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := runTLS(t, dir, "node", "1"); err == nil {
		t.Error("a certificate with unknown hosts was replaced")
	}

	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	issue("deleted certificate", "", "127.0.0.1", "localhost")
}

func TestCheckConfigWarnsAboutCertificateWithoutAdvertisedHost(t *testing.T) {
	dir := t.TempDir()
	mustTLS(t, dir, "init")
	mustTLS(t, dir, "node", "1", "--host", "*.kafka.example", "--host", "::1")

	for host, wantWarning := range map[string]bool{
		"a.kafka.example": false, "[::1]": false, "kafka.example": true, "127.0.0.1": true,
	} {
		out, err := runCheckConfig(t, "--data.dir="+t.TempDir(),
			"--listeners=PLAINTEXT://127.0.0.1:9092,SSL://127.0.0.1:9192",
			"--advertised.listeners=PLAINTEXT://other.example:9092,SSL://"+host+":443",
			"--set=ssl.keystore.location="+filepath.Join(dir, "node-1.crt")+","+filepath.Join(dir, "node-1.key"))

		if got := strings.Contains(out, "lacks the advertised host"); err != nil || got != wantWarning {
			t.Errorf("%s: got error %v and warning=%t, want warning=%t:\n%s", host, err, got, wantWarning, out)
		}
	}
}
