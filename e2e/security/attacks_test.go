package security

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// raw is a connection that sends what no client does.
type raw struct {
	net.Conn
	t testing.TB
}

func dial(t testing.TB, address string) raw {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(patience))
	return raw{c, t}
}

// ask sends a request and returns its answer without size and correlation id; io.EOF, or a reset,
// if the connection ended instead.
func (r raw) ask(q kmsg.Request) ([]byte, error) {
	r.t.Helper()
	if _, err := r.Write(kmsg.NewRequestFormatter().AppendRequest(nil, q, 7)); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	answer := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(r, answer)
	return answer[min(4, len(answer)):], err
}

func (r raw) handshake(version int16) {
	r.t.Helper()
	q := kmsg.NewPtrSASLHandshakeRequest()
	q.Mechanism, q.Version = "PLAIN", version
	if answer, err := r.ask(q); err != nil || binary.BigEndian.Uint16(answer) != 0 {
		r.t.Fatalf("SaslHandshake: %v, %v", answer, err)
	}
}

// open is a cluster of one with a listener for passwords and one for certificates too.
func open(t *testing.T, more ...troupetest.Option) (*troupetest.Cluster, *authority) {
	t.Helper()
	ca := newAuthority(t)
	users := ca.write("users", []byte("alice:planted-secret\n"))
	return troupetest.Start(t, append(append(ca.brokers(), troupetest.Topic("orders", 3), troupetest.Listener("SASL_PLAINTEXT"), troupetest.Listener("SSL"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"), troupetest.Setting("sasl.plain.users.file", users),
		troupetest.Setting("connection.failed.authentication.delay.ms", "10")), more...)...), ca
}

// Before login nothing is answered but how to log in, and nothing is taken that is large.
func TestBeforeLogin(t *testing.T) {
	c, _ := open(t)
	at := c.ListenerAddresses("SASL_PLAINTEXT")[0]
	for name, q := range map[string]kmsg.Request{
		"Metadata": kmsg.NewPtrMetadataRequest(), "Produce": kmsg.NewPtrProduceRequest(), "CreateTopics": kmsg.NewPtrCreateTopicsRequest(), "Fetch": kmsg.NewPtrFetchRequest(),
	} {
		q.SetVersion(9)
		if name == "CreateTopics" {
			q.SetVersion(5)
		}
		if answer, err := dial(t, at).ask(q); err == nil {
			t.Errorf("%s was answered before login: %x", name, answer)
		}
	}
	r := dial(t, at)
	versions := kmsg.NewPtrApiVersionsRequest()
	if _, err := r.ask(versions); err != nil {
		t.Errorf("ApiVersions: %v", err)
	}
	if _, err := r.Write(binary.BigEndian.AppendUint32(nil, 600<<10)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(r); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && !strings.Contains(err.Error(), "reset") {
		t.Errorf("a request of 600 KiB: %v", err)
	}
	token := kmsg.NewPtrSASLAuthenticateRequest()
	token.SASLAuthBytes, token.Version = []byte("\x00alice\x00planted-secret"), 1
	if answer, err := dial(t, at).ask(token); err != nil || int16(binary.BigEndian.Uint16(answer)) != kerr.IllegalSaslState.Code {
		t.Errorf("a token without a handshake: %x, %v", answer, err)
	}
}

// Clients that were built before SaslAuthenticate send their tokens bare.
func TestBareTokens(t *testing.T) {
	c, _ := open(t)
	for password, in := range map[string]bool{"planted-secret": true, "wrong": false} {
		r := dial(t, c.ListenerAddresses("SASL_PLAINTEXT")[0])
		r.handshake(0)
		token := "\x00alice\x00" + password
		if _, err := r.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...)); err != nil {
			t.Fatal(err)
		}
		var size [4]byte
		if _, err := io.ReadFull(r, size[:]); (err == nil) != in {
			t.Errorf("%s: %v", password, err)
		}
		if !in {
			continue
		}
		q := kmsg.NewPtrMetadataRequest()
		q.Version = 9
		if _, err := r.ask(q); err != nil {
			t.Errorf("after login: %v", err)
		}
	}
}

// logIn returns what a client is told.
func logIn(t *testing.T, address string, by sasl.Mechanism, more ...kgo.Opt) error {
	t.Helper()
	client, err := kgo.NewClient(append(more, kgo.SeedBrokers(address), kgo.SASL(by), kgo.RequestRetries(0))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	return client.Ping(within(t, patience))
}

// A wrong password and a user that there is not are answered the same, by every mechanism.
func TestWrongPasswords(t *testing.T) {
	c, _ := open(t)
	at := c.ListenerAddresses("SASL_PLAINTEXT")[0]
	for mechanism, by := range map[string]func(user string) sasl.Mechanism{
		"PLAIN":         func(u string) sasl.Mechanism { return plain.Auth{User: u, Pass: "guess"}.AsMechanism() },
		"SCRAM-SHA-256": func(u string) sasl.Mechanism { return scram.Auth{User: u, Pass: "guess"}.AsSha256Mechanism() },
		"SCRAM-SHA-512": func(u string) sasl.Mechanism { return scram.Auth{User: u, Pass: "guess"}.AsSha512Mechanism() },
	} {
		known, unknown := logIn(t, at, by("alice")), logIn(t, at, by("mallory"))
		if !errors.Is(known, kerr.SaslAuthenticationFailed) || unknown == nil || known.Error() != unknown.Error() {
			t.Errorf("%s: alice is told %v, and somebody unknown %v", mechanism, known, unknown)
		}
	}
}

// Nobody talks the broker down to a version of TLS that is not safe, or into plain text.
func TestDowngrade(t *testing.T) {
	c, ca := open(t)
	at := c.ListenerAddresses("SSL")[0]
	old := ca.trusting()
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	if conn, err := tls.Dial("tcp", at, old); err == nil {
		conn.Close()
		t.Error("TLS 1.1 is spoken")
	}
	q := kmsg.NewPtrApiVersionsRequest()
	if answer, err := dial(t, at).ask(q); err == nil && binary.BigEndian.Uint16(answer) == 0 {
		t.Errorf("plain text was answered: %x", answer)
	}
}

// Hundreds who never log in, and send more than there is memory for all such, do not keep out those
// who do, nor disturb clients at another listener.
func TestFloodBeforeLogin(t *testing.T) {
	longtest.Require(t)
	t.Parallel() // it waits for the broker to find requests too slow
	c, _ := open(t)
	at := c.ListenerAddresses("SASL_PLAINTEXT")[0]
	alice := plain.Auth{User: "alice", Pass: "planted-secret"}.AsMechanism()
	begun := append(binary.BigEndian.AppendUint32(nil, 500<<10), make([]byte, 40<<10)...)
	for range 500 { // nearly 20 MiB, and there are 16
		_, _ = dial(t, at).Write(begun) // it may be closed for others already
	}
	until(t, "the flood has not used up the memory for it", func() bool { return strings.Contains(c.Log(1), "other clients waited for memory") })
	if err := logIn(t, at, alice); err != nil {
		t.Errorf("behind a flood: %v", err)
	}
	works(t, c.Addresses())
}

// Passwords are in no line of a broker's log, whatever happened to them.
func TestSecretsAreNotLogged(t *testing.T) {
	c, _ := open(t, troupetest.Setting("ssl.keystore.password", "planted-secret"))
	at := c.ListenerAddresses("SASL_PLAINTEXT")[0]
	for _, a := range []plain.Auth{{User: "alice", Pass: "planted-secret"}, {User: "bob", Pass: "planted-secret"}, {Zid: "eve", User: "alice", Pass: "planted-secret"}} {
		_ = logIn(t, at, a.AsMechanism()) // some get in, some do not
	}
	r := dial(t, at)
	r.handshake(1)
	q := kmsg.NewPtrSASLAuthenticateRequest()
	q.SASLAuthBytes, q.Version = []byte("planted-secret"), 1
	if _, err := r.ask(q); err != nil {
		t.Fatal(err)
	}
	log := c.Log(1)
	if !strings.Contains(log, "failed to authenticate") {
		t.Errorf("a refusal is not logged:\n%s", log)
	}
	if strings.Contains(log, "planted-secret") {
		t.Errorf("a password is in the log:\n%s", log)
	}
}
