package server

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// newPlainSecurity configures SASL/PLAIN with the user alice.
func newPlainSecurity(t testing.TB) *authn.Security {
	t.Helper()
	return newSecurity(t, "SASL_PLAINTEXT", map[string]string{
		"sasl.enabled.mechanisms": "PLAIN",
		"sasl.jaas.config":        `org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";`,
	})
}

// logIn authenticates as alice. The server must use handleSASLHandshake.
func (c client) logIn() {
	c.Helper()
	const token = "\x00alice\x00secret"
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Mechanism = "PLAIN"
	c.send(encode(handshake, 0, 1))
	c.receive()
	c.send(append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...))
	if _, err := io.ReadFull(c, make([]byte, 4)); err != nil {
		c.Fatal(err)
	}
}

// roundTripApiVersions completes a request that needs no authentication.
func (c client) roundTripApiVersions() {
	c.Helper()
	c.send(encode(kmsg.NewPtrApiVersionsRequest(), 0, 1))
	c.receive()
}

// A timeout at any authentication step closes the connection, and is logged and counted.
func TestLoginTimeout(t *testing.T) {
	secure, _ := newTLSSecurity(t)
	for name, tc := range map[string]struct {
		security *authn.Security
		sent     []byte
		wantStep string
	}{
		"silent":           {newPlainSecurity(t), nil, "SASL authentication"},
		"half a request":   {newPlainSecurity(t), []byte{0, 0}, "SASL authentication"},
		"silent at TLS":    {secure, nil, "TLS handshake"},
		"half a handshake": {secure, []byte{22, 3, 1, 1, 0, 1}, "TLS handshake"},
	} {
		t.Run(name, func(t *testing.T) {
			s, address, logged := startServer(t, Options{Security: tc.security, LoginTimeout: 20 * time.Millisecond},
				echo)
			c := dial(t, address)
			_, _ = c.Write(tc.sent) // may already have timed out on a busy machine
			c.awaitClose()
			polltest.Until(t, "timeout logged", func() bool {
				return strings.Contains(logged.String(), "authentication timed out")
			})
			if log := logged.String(); s.Stats().ClosedOnError != 1 || !strings.Contains(log, tc.wantStep) ||
				!strings.Contains(log, c.LocalAddr().String()) {
				t.Errorf("got %d error closes, want 1 logged with step and address; log: %s",
					s.Stats().ClosedOnError, log)
			}
		})
	}
}

// Oversized input closes the connection immediately, during both authentication and
// reauthentication.
func TestLoginRejectsOversizedInput(t *testing.T) {
	begin := func(c client, version int16) {
		handshake := kmsg.NewPtrSASLHandshakeRequest()
		handshake.Mechanism = "PLAIN"
		c.send(encode(handshake, version, 1))
		c.receive()
	}
	for name, tc := range map[string]struct {
		before  func(client)
		wantLog string
	}{
		"a request":              {func(client) {}, "request too large before authentication: got 524289 bytes"},
		"a token":                {func(c client) { begin(c, 0) }, "token size: got 524289 bytes"},
		"reauthentication token": {func(c client) { c.logIn(); begin(c, 0) }, "token size: got 524289 bytes"},
		"reauthentication request": {func(c client) { c.logIn(); begin(c, 1) },
			"request too large before authentication: got 524289 bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			_, address, logged := startServer(t, Options{
				Security: newPlainSecurity(t), LoginTimeout: time.Hour, StallTimeout: time.Hour,
			}, handleSASLHandshake)
			c := dial(t, address)
			tc.before(c)
			c.send(binary.BigEndian.AppendUint32(nil, 512<<10+1))
			polltest.Until(t, "rejection logged", func() bool { return strings.Contains(logged.String(), tc.wantLog) })
			c.awaitClose()
		})
	}
}

// Requests permitted before authentication do not reset the deadline.
func TestLoginTimeoutNotExtendedByApiVersions(t *testing.T) {
	s, address, _ := startServer(t, Options{Security: newPlainSecurity(t), LoginTimeout: 200 * time.Millisecond}, echo)
	c := dial(t, address)
	go io.Copy(io.Discard, c)
	polltest.Until(t, "connection timed out", func() bool {
		_, _ = c.Write(encode(kmsg.NewPtrApiVersionsRequest(), 0, 1)) // until it is closed
		return s.Stats().ClosedOnError == 1
	})
}

// Port probes, shutdown and idle timeouts are not authentication failures.
func TestNormalCloseNotLoggedAsLoginTimeout(t *testing.T) {
	secure, _ := newTLSSecurity(t)
	for name, security := range map[string]*authn.Security{"SASL": newPlainSecurity(t), "TLS": secure} {
		s, address, logged := startServer(t, Options{Security: security, CloseGrace: time.Hour}, echo)
		check := dial(t, address)
		check.Conn.(*net.TCPConn).CloseWrite()
		check.awaitClose()
		dial(t, address)
		polltest.Until(t, "second connection accepted", func() bool { return s.Stats().Accepted == 2 })
		s.Close() // waits for the readers to log
		if s.Stats().ClosedOnError > 0 || logged.String() != "" {
			t.Errorf("%s: got %d error closes and log %s, want neither", name, s.Stats().ClosedOnError, logged)
		}
	}
	s, address, logged := startServer(t, Options{IdleTimeout: time.Millisecond}, echo)
	dial(t, address).awaitClose()
	s.Close()
	if s.Stats().ClosedOnError > 0 || logged.String() != "" {
		t.Errorf("idle: got %d error closes and log %s, want neither", s.Stats().ClosedOnError, logged)
	}
}

// Authenticated connections are exempt from this eviction.
func TestUnauthenticatedLimitEvictsOldest(t *testing.T) {
	s, address, logged := startServer(t, Options{
		Security: newPlainSecurity(t), MaxUnauthenticated: 2, LoginTimeout: time.Hour,
	}, handleSASLHandshake)
	alice := dial(t, address)
	alice.logIn()
	alice.roundTripApiVersions() // ensures that alice has left the pre-authentication limiter
	first := dial(t, address)
	first.roundTripApiVersions() // ensures registration before the second connection
	second := dial(t, address)
	second.roundTripApiVersions()
	if n := s.Stats().Rejected; n > 0 {
		t.Fatalf("got %d evictions below the limit, want 0", n)
	}
	dial(t, address).logIn()
	first.awaitClose()
	alice.roundTripApiVersions()
	second.roundTripApiVersions()
	if log := logged.String(); s.Stats().Rejected != 1 ||
		!strings.Contains(log, `too many unauthenticated connections" client=`+first.LocalAddr().String()) {
		t.Errorf("got %d evictions, want only the first connection; log: %s", s.Stats().Rejected, log)
	}
}
