package security

import (
	"bytes"
	"crypto/tls"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Replacing the broker certificate does not disrupt clients, and new connections receive the new
// certificate.
func TestCertificatesChangeUnderLoad(t *testing.T) {
	longtest.Require(t)
	ca := newTestCA(t)
	c := inprocess.Start(t, append(ca.brokerOptions(), troupetest.Topic("orders", 1), troupetest.Listener("SSL"))...)
	addr := c.ListenerAddresses("SSL")[0]
	servedSerial := func() string {
		conn, err := tls.Dial("tcp", addr, ca.clientTLSConfig())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	client, first, ctx := c.Client(kgo.SeedBrokers(addr), kgo.DialTLSConfig(ca.clientTLSConfig())), servedSerial(),
		polltest.Context(t)
	// Overwrite the keystore file.
	ca.issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1", "localhost"}})
	for servedSerial() == first {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond) //nolint:forbidigo // paces the load
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
		t.Error(err)
	}
}

// Renegotiation is rejected because repeated handshakes could exhaust the node's CPU.
func TestTLSRenegotiationRejected(t *testing.T) {
	longtest.Require(t)
	openssl, err := exec.LookPath("openssl")
	if err != nil {
		t.Fatal("openssl is required because crypto/tls cannot initiate renegotiation: run ./task setup")
	}
	c, ca := startAuthCluster(t)
	client := exec.CommandContext(polltest.Context(t), openssl,
		"s_client", "-connect", c.ListenerAddresses("SSL")[0], "-tls1_2", "-CAfile", ca.file)
	client.Stdin = strings.NewReader("R\nR\n")
	out, err := client.CombinedOutput()
	if err == nil || !bytes.Contains(out, []byte("RENEGOTIATING")) ||
		!bytes.Contains(out, []byte("Verify return code: 0")) {
		t.Errorf("%v:\n%s", err, out)
	}
}
