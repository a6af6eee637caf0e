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
)

// byPassword is the security of a listener at which alice logs in.
func byPassword(t testing.TB) *authn.Security {
	t.Helper()
	return newSecurity(t, "SASL_PLAINTEXT", map[string]string{
		"sasl.enabled.mechanisms": "PLAIN", "sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";`,
	})
}

// logIn logs in as alice, at a server that handles by handshakes.
func (c client) logIn() {
	c.Helper()
	const token = "\x00alice\x00secret"
	shake := kmsg.NewPtrSASLHandshakeRequest()
	shake.Mechanism = "PLAIN"
	c.send(encode(shake, 0, 1))
	c.receive()
	c.send(append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...))
	if _, err := io.ReadFull(c, make([]byte, 4)); err != nil {
		c.Fatal(err)
	}
}

// chats asks what anybody may, and waits for the answer.
func (c client) chats() {
	c.Helper()
	c.send(encode(kmsg.NewPtrApiVersionsRequest(), 0, 1))
	c.receive()
}

// Who does not log in in time is closed, logged and counted, wherever it has stopped.
func TestTheTimeToLogInEnds(t *testing.T) {
	secure, _ := newTLSSecurity(t)
	for name, late := range map[string]struct {
		security *authn.Security
		sent     []byte
		awaited  string
	}{
		"silent":           {byPassword(t), nil, "a login by SASL"},
		"half a request":   {byPassword(t), []byte{0, 0}, "a login by SASL"},
		"silent at TLS":    {secure, nil, "the TLS handshake"},
		"half a handshake": {secure, []byte{22, 3, 1, 1, 0, 1}, "the TLS handshake"},
	} {
		t.Run(name, func(t *testing.T) {
			s, address, logged := startServer(t, Options{Security: late.security, LoginTimeout: 20 * time.Millisecond}, echo)
			c := dial(t, address)
			_, _ = c.Write(late.sent) // on a busy machine the time may be over already
			c.awaitClose()
			eventually(t, "it is logged", func() bool { return strings.Contains(logged.String(), "had not logged in in time") })
			if log := logged.String(); s.Stats().ClosedOnError != 1 || !strings.Contains(log, late.awaited) || !strings.Contains(log, c.LocalAddr().String()) {
				t.Errorf("%d were refused; %s", s.Stats().ClosedOnError, log)
			}
		})
	}
}

// What is too large to log in by ends the connection at once, and not when its time is over: before
// a login, and when one is renewed.
func TestNothingLargeLogsIn(t *testing.T) {
	begin := func(c client, version int16) {
		shake := kmsg.NewPtrSASLHandshakeRequest()
		shake.Mechanism = "PLAIN"
		c.send(encode(shake, version, 1))
		c.receive()
	}
	for name, large := range map[string]struct {
		before func(client)
		says   string
	}{
		"a request":              {func(client) {}, "a request of 524289 bytes before it has logged in"},
		"a token":                {func(c client) { begin(c, 0) }, "a token of 524289 bytes"},
		"a token of a renewal":   {func(c client) { c.logIn(); begin(c, 0) }, "a token of 524289 bytes"},
		"a request of a renewal": {func(c client) { c.logIn(); begin(c, 1) }, "a request of 524289 bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			_, address, logged := startServer(t, Options{Security: byPassword(t), LoginTimeout: time.Hour, StallTimeout: time.Hour}, handleSASLHandshake)
			c := dial(t, address)
			large.before(c)
			c.send(binary.BigEndian.AppendUint32(nil, 512<<10+1))
			eventually(t, "it is refused", func() bool { return strings.Contains(logged.String(), large.says) })
			c.awaitClose()
		})
	}
}

// What may be asked before login does not make the time for it longer.
func TestChattingIsNoLogin(t *testing.T) {
	s, address, _ := startServer(t, Options{Security: byPassword(t), LoginTimeout: 200 * time.Millisecond}, echo)
	c := dial(t, address)
	go io.Copy(io.Discard, c)
	eventually(t, "it is refused", func() bool {
		_, _ = c.Write(encode(kmsg.NewPtrApiVersionsRequest(), 0, 1)) // until it is closed
		return s.Stats().ClosedOnError == 1
	})
}

// Nobody is refused who only looks whether somebody listens, nor who is there when the server
// stops, nor who is known and idle.
func TestWhoIsNotLateIsNotLogged(t *testing.T) {
	secure, _ := newTLSSecurity(t)
	for name, security := range map[string]*authn.Security{"SASL": byPassword(t), "TLS": secure} {
		s, address, logged := startServer(t, Options{Security: security, CloseGrace: time.Hour}, echo)
		check := dial(t, address)
		check.Conn.(*net.TCPConn).CloseWrite()
		check.awaitClose()
		dial(t, address)
		eventually(t, "the second is there", func() bool { return s.Stats().Accepted == 2 })
		s.Close() // waits for what readers report
		if s.Stats().ClosedOnError > 0 || logged.String() != "" {
			t.Errorf("%s: %d were refused; %s", name, s.Stats().ClosedOnError, logged)
		}
	}
	s, address, logged := startServer(t, Options{IdleTimeout: time.Millisecond}, echo)
	dial(t, address).awaitClose()
	s.Close()
	if s.Stats().ClosedOnError > 0 || logged.String() != "" {
		t.Errorf("idle: %d were refused; %s", s.Stats().ClosedOnError, logged)
	}
}

// Where too many have not logged in the first of them makes room, and nobody who has.
func TestStrangersMakeRoom(t *testing.T) {
	s, address, logged := startServer(t, Options{Security: byPassword(t), MaxUnauthenticated: 2, LoginTimeout: time.Hour}, handleSASLHandshake)
	alice := dial(t, address)
	alice.logIn()
	alice.chats() // by now she has left the lobby
	first := dial(t, address)
	first.chats() // and so it is there before the second
	second := dial(t, address)
	second.chats()
	if n := s.Stats().Rejected; n > 0 {
		t.Fatalf("%d were turned away while there was room", n)
	}
	dial(t, address).logIn()
	first.awaitClose()
	alice.chats()
	second.chats()
	if log := logged.String(); s.Stats().Rejected != 1 || !strings.Contains(log, `closed for others that want to" client=`+first.LocalAddr().String()) {
		t.Errorf("%d were turned away; %s", s.Stats().Rejected, log)
	}
}
