package server

import (
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A rate-limited login ends when its client disconnects, and proceeds if the client stays connected.
func TestDelayedLoginDetectsDisconnect(t *testing.T) {
	var seconds, clockReads atomic.Int64
	security, err := authn.New(authn.Options{
		Listeners: []string{"PLAINTEXT"},
		Now:       func() time.Time { clockReads.Add(1); return time.Unix(seconds.Load(), 0) },
		Settings: map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT",
			"sasl.enabled.mechanisms":        "PLAIN",
			"listener.name.plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain." +
				`PlainLoginModule required user_alice="secret";`,
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	for range 100 { // the burst of failed logins
		session := security.Listener("PLAINTEXT").NewSession(netip.MustParseAddr("127.0.0.1"), nil)
		if _, err := session.Handshake("PLAIN", 1); err != nil {
			t.Fatal(err)
		}
		if _, err := session.Authenticate([]byte("\x00alice\x00wrong")); err != nil {
			t.Fatal(err)
		}
	}
	_, address, _ := startServer(t, Options{Security: security}, handleSASLHandshake)
	login := func() client {
		const token = "\x00alice\x00secret"
		c, handshake := dial(t, address), kmsg.NewPtrSASLHandshakeRequest()
		handshake.Mechanism = "PLAIN"
		c.send(encode(handshake, 0, 1))
		c.receive()
		c.send(append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...))

		// The bound is below the maximum login delay, which would also end the login.
		c.SetReadDeadline(time.Now().Add(polltest.LatencyBound(15 * time.Second)))
		return c
	}
	abandoned := login()
	if err := abandoned.Conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if _, err := abandoned.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
		t.Fatalf("abandoned login: got %v, want a closed connection", err)
	}
	connected := login()
	clockReads.Store(0)
	polltest.Until(t, "login polls the rate limit", func() bool { return clockReads.Load() > 6 })
	seconds.Add(1)
	if _, err := io.ReadFull(connected, make([]byte, 4)); err != nil {
		t.Errorf("delayed login: %v", err)
	}
}
