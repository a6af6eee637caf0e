package server

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// recreatedUsers accepts every user with one credential. Incrementing epoch re-creates all users.
type recreatedUsers struct {
	authn.Users
	credential sasl.Credential
	epoch      atomic.Uint64
}

func (u *recreatedUsers) Decoys() *sasl.Decoys            { return nil }
func (u *recreatedUsers) UserEpoch(string) (uint64, bool) { return u.epoch.Load(), true }

func (u *recreatedUsers) Credential(s sasl.Scram, _ string) (sasl.Credential, bool) {
	return u.credential, s == sasl.ScramSHA256
}

func TestRevokedConnectionsClose(t *testing.T) {
	salted, err := sasl.ScramSHA256.SaltPassword("secret", []byte("salt"), sasl.MinIterations)
	if err != nil {
		t.Fatal(err)
	}
	users := &recreatedUsers{credential: sasl.ScramSHA256.NewCredential(salted, []byte("salt"), sasl.MinIterations)}
	security, err := authn.New(authn.Options{
		Listeners: []string{"PLAINTEXT"}, Users: users,
		Settings: map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN",
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	responders := make(chan func(), 1)
	s, address, _ := startServer(t, Options{Security: security}, func(r *Request, p *Pending) {
		switch response := r.Body.ResponseKind(); kmsg.Key(response.Key()) {
		case kmsg.Fetch, kmsg.Heartbeat:
			responders <- func() { p.Resolve(response) }
		default:
			handleSASLHandshake(r, p)
		}
	})
	logIn := func() client {
		c := dial(t, address)
		c.logIn()
		return c
	}
	begin := func(r kmsg.Request) (c client, respond func()) {
		c = logIn()
		c.send(encode(r, 4, 2))
		polltest.Until(t, "the request is dispatched", func() bool { return len(responders) > 0 })
		return c, <-responders
	}
	idle, active := logIn(), logIn()
	polling, endPoll := begin(kmsg.NewPtrFetchRequest())
	defer endPoll()
	stuck, endStuck := begin(kmsg.NewPtrHeartbeatRequest())
	defer endStuck()
	woken, wake := begin(kmsg.NewPtrFetchRequest())
	changing, endChange := begin(kmsg.NewPtrHeartbeatRequest())

	users.epoch.Add(1)
	wake()
	active.Write(encode(kmsg.NewPtrApiVersionsRequest(), 0, 2)) // A scan may already have closed it.
	if n := woken.awaitClose() + active.awaitClose(); n != 0 {
		t.Errorf("got %d bytes of responses after the deletion, want 0", n)
	}
	s.closeRevoked()
	endChange()
	changing.receive()

	successor := logIn()
	for _, c := range []client{idle, polling, changing} { // The last requires the periodic scan.
		c.awaitClose()
	}
	for range maxRevocationScans {
		s.closeRevoked()
	}
	stuck.awaitClose()
	successor.roundTripApiVersions()
}
