//go:build linux

package chaos

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/certs"
)

// peerTLSFlags returns the server flags for mutual TLS with a certificate that all nodes share.
func peerTLSFlags(t *testing.T) []string {
	t.Helper()

	ca, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	member := certs.Member{Cluster: "test", Node: certs.AnyNode}
	certificate, key, err := ca.Issue(certs.Request{Name: "node", URI: member.URI().String()})
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	caFile, nodeFile := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "node.pem")
	caCertificate, _ := ca.PEM()
	err = errors.Join(
		os.WriteFile(caFile, caCertificate, 0o600),
		os.WriteFile(nodeFile, append(key, certificate...), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return []string{"--peer.tls.ca=" + caFile, "--peer.tls.certificate=" + nodeFile}
}
