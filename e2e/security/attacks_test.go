package security

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// rawConn is a connection for requests that a normal client would not send.
type rawConn struct {
	net.Conn
	t testing.TB
}

func dial(t testing.TB, address string) rawConn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(polltest.Deadline())
	return rawConn{c, t}
}

// roundTrip sends a request and returns the response without its size and correlation ID. It
// returns an error if the connection closes.
func (r rawConn) roundTrip(q kmsg.Request) ([]byte, error) {
	r.t.Helper()
	if _, err := r.Write(kmsg.NewRequestFormatter().AppendRequest(nil, q, 7)); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	resp := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(r, resp)
	return resp[min(4, len(resp)):], err
}

func (r rawConn) handshake(version int16) {
	r.t.Helper()
	q := kmsg.NewPtrSASLHandshakeRequest()
	q.Mechanism, q.Version = "PLAIN", version
	if resp, err := r.roundTrip(q); err != nil || binary.BigEndian.Uint16(resp) != 0 {
		r.t.Fatalf("SaslHandshake: %v, %v", resp, err)
	}
}

// startAuthCluster starts one node with SASL_PLAINTEXT and SSL listeners.
func startAuthCluster(t *testing.T, more ...troupetest.Option) (*troupetest.Cluster, *testCA) {
	t.Helper()
	ca := newTestCA(t)
	users := ca.write("users", []byte("alice:planted-secret\n"))
	return inprocess.Start(t,
		append(append(ca.brokerOptions(), troupetest.Topic("orders", 3), troupetest.Listener("SASL_PLAINTEXT"),
			troupetest.Listener("SSL"),
			troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"),
			troupetest.Setting("sasl.plain.users.file", users),
			troupetest.Setting("connection.failed.authentication.delay.ms", "10")), more...)...), ca
}

// Before authentication, the broker serves only ApiVersions and SASL requests and rejects large
// frames.
func TestRequestsRejectedBeforeAuthentication(t *testing.T) {
	c, _ := startAuthCluster(t)
	addr := c.ListenerAddresses("SASL_PLAINTEXT")[0]
	for name, q := range map[string]kmsg.Request{
		"Metadata": kmsg.NewPtrMetadataRequest(), "Produce": kmsg.NewPtrProduceRequest(),
		"CreateTopics": kmsg.NewPtrCreateTopicsRequest(), "Fetch": kmsg.NewPtrFetchRequest(),
	} {
		q.SetVersion(9)
		if name == "CreateTopics" {
			q.SetVersion(5)
		}
		if resp, err := dial(t, addr).roundTrip(q); err == nil {
			t.Errorf("%s received a response before authentication: %x", name, resp)
		}
	}
	r := dial(t, addr)
	versions := kmsg.NewPtrApiVersionsRequest()
	if _, err := r.roundTrip(versions); err != nil {
		t.Errorf("ApiVersions: %v", err)
	}
	if _, err := r.Write(binary.BigEndian.AppendUint32(nil, 600<<10)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(r); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) &&
		!strings.Contains(err.Error(), "reset") {
		t.Errorf("a request of 600 KiB: %v", err)
	}
	token := kmsg.NewPtrSASLAuthenticateRequest()
	token.SASLAuthBytes, token.Version = []byte("\x00alice\x00planted-secret"), 1
	if resp, err := dial(t, addr).roundTrip(token); err != nil ||
		int16(binary.BigEndian.Uint16(resp)) != kerr.IllegalSaslState.Code {
		t.Errorf("a token without a handshake: %x, %v", resp, err)
	}
}

// Clients that predate SaslAuthenticate send SASL tokens without a Kafka request header.
func TestRawSASLTokens(t *testing.T) {
	c, _ := startAuthCluster(t)
	for password, wantAccepted := range map[string]bool{"planted-secret": true, "wrong": false} {
		r := dial(t, c.ListenerAddresses("SASL_PLAINTEXT")[0])
		r.handshake(0)
		token := "\x00alice\x00" + password
		if _, err := r.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...)); err != nil {
			t.Fatal(err)
		}
		var size [4]byte
		if _, err := io.ReadFull(r, size[:]); (err == nil) != wantAccepted {
			t.Errorf("%s: %v", password, err)
		}
		if !wantAccepted {
			continue
		}
		q := kmsg.NewPtrMetadataRequest()
		q.Version = 9
		if _, err := r.roundTrip(q); err != nil {
			t.Errorf("after login: %v", err)
		}
	}
}

// logIn attempts to authenticate and returns the client's error.
func logIn(t *testing.T, address string, auth sasl.Mechanism, more ...kgo.Opt) error {
	t.Helper()
	client, err := kgo.NewClient(append(more, kgo.SeedBrokers(address), kgo.SASL(auth), kgo.RequestRetries(0))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	return client.Ping(polltest.Context(t))
}

// For every mechanism, a wrong password and an unknown user produce the same error.
func TestWrongPasswords(t *testing.T) {
	c, _ := startAuthCluster(t)
	addr := c.ListenerAddresses("SASL_PLAINTEXT")[0]
	for mechanism, auth := range map[string]func(user string) sasl.Mechanism{
		"PLAIN": func(u string) sasl.Mechanism { return plain.Auth{User: u, Pass: "guess"}.AsMechanism() },
		"SCRAM-SHA-256": func(u string) sasl.Mechanism {
			return scram.Auth{User: u, Pass: "guess"}.AsSha256Mechanism()
		},
		"SCRAM-SHA-512": func(u string) sasl.Mechanism {
			return scram.Auth{User: u, Pass: "guess"}.AsSha512Mechanism()
		},
	} {
		known, unknown := logIn(t, addr, auth("alice")), logIn(t, addr, auth("mallory"))
		if !errors.Is(known, kerr.SaslAuthenticationFailed) || unknown == nil || known.Error() != unknown.Error() {
			t.Errorf("%s: got %v for a known user and %v for an unknown user, want identical authentication failures",
				mechanism, known, unknown)
		}
	}
}

// A TLS listener rejects insecure TLS versions and plaintext.
func TestTLSDowngradeRejected(t *testing.T) {
	c, ca := startAuthCluster(t)
	addr := c.ListenerAddresses("SSL")[0]
	old := ca.clientTLSConfig()
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	if conn, err := tls.Dial("tcp", addr, old); err == nil {
		conn.Close()
		t.Error("TLS 1.1 handshake succeeded")
	}
	q := kmsg.NewPtrApiVersionsRequest()
	if resp, err := dial(t, addr).roundTrip(q); err == nil && binary.BigEndian.Uint16(resp) == 0 {
		t.Errorf("plaintext request received a response: %x", resp)
	}
}

// Hundreds of connections that exhaust the pre-authentication memory budget must not block logins
// or affect another listener.
func TestUnauthenticatedConnectionsDoNotBlockLogin(t *testing.T) {
	longtest.Require(t)
	t.Parallel() // Most of the time is spent waiting for slow-request detection.
	c, _ := startAuthCluster(t)
	addr := c.ListenerAddresses("SASL_PLAINTEXT")[0]
	alice := plain.Auth{User: "alice", Pass: "planted-secret"}.AsMechanism()
	partialFrame := append(binary.BigEndian.AppendUint32(nil, 500<<10), make([]byte, 40<<10)...)
	for range 500 { // Send nearly 20 MiB against a 16 MiB budget.
		_, _ = dial(t, addr).Write(partialFrame) // The connection may already have been evicted.
	}
	polltest.Until(t, "pre-authentication memory budget is exhausted", func() bool {
		return strings.Contains(c.Log(1), "other clients waited for memory")
	})
	if err := logIn(t, addr, alice); err != nil {
		t.Errorf("login with exhausted pre-authentication memory: %v", err)
	}
	checkProduceConsume(t, c.Addresses())
}

// Passwords never appear in the broker log, regardless of the authentication outcome.
func TestSecretsAreNotLogged(t *testing.T) {
	c, _ := startAuthCluster(t, troupetest.Setting("ssl.keystore.password", "planted-secret"))
	addr := c.ListenerAddresses("SASL_PLAINTEXT")[0]
	for _, a := range []plain.Auth{
		{User: "alice", Pass: "planted-secret"}, {User: "bob", Pass: "planted-secret"},
		{Zid: "eve", User: "alice", Pass: "planted-secret"},
	} {
		_ = logIn(t, addr, a.AsMechanism()) // Both successes and failures are expected.
	}
	r := dial(t, addr)
	r.handshake(1)
	q := kmsg.NewPtrSASLAuthenticateRequest()
	q.SASLAuthBytes, q.Version = []byte("planted-secret"), 1
	if _, err := r.roundTrip(q); err != nil {
		t.Fatal(err)
	}
	log := c.Log(1)
	if !strings.Contains(log, "failed to authenticate") {
		t.Errorf("authentication failure was not logged:\n%s", log)
	}
	if strings.Contains(log, "planted-secret") {
		t.Errorf("a password is in the log:\n%s", log)
	}
}
