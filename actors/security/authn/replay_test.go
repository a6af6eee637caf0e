package authn

import (
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/xdg-go/scram"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// singleUser is a Users with only the SCRAM user alice.
type singleUser struct {
	noUsers
	credential sasl.Credential
}

func (u singleUser) Credential(_ sasl.Scram, user string) (sasl.Credential, bool) {
	return u.credential, user == "alice"
}

func (singleUser) UserEpoch(user string) (uint64, bool) { return 1, user == "alice" }

func newScramListener(t *testing.T) *Listener {
	t.Helper()
	salted, err := sasl.ScramSHA256.SaltPassword("secret", []byte("salt"), sasl.MinIterations)
	if err != nil {
		t.Fatal(err)
	}
	s, err := New(Options{
		Listeners: []string{"SASL_PLAINTEXT"},
		Settings:  map[string]string{"sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512"},
		Users:     singleUser{credential: sasl.ScramSHA256.NewCredential(salted, []byte("salt"), sasl.MinIterations)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return s.Listener("SASL_PLAINTEXT")
}

func (l *Listener) beginExchange(t *testing.T, mechanism string) *Session {
	t.Helper()
	s := l.NewSession(netip.MustParseAddr("192.0.2.1"), nil)
	if _, err := s.Handshake(mechanism, 1); err != nil {
		t.Fatal(err)
	}
	return s
}

// Recorded SCRAM messages cannot be replayed, even on the same connection.
func TestScramReplayRejected(t *testing.T) {
	l := newScramListener(t)
	s := l.beginExchange(t, sasl.NameScramSHA256)
	client, err := scram.SHA256.NewClient("alice", "secret", "")
	if err != nil {
		t.Fatal(err)
	}
	conversation, recorded := client.NewConversation(), [][]byte(nil)
	for message := ""; !s.IsAuthenticated(); {
		if message, err = conversation.Step(message); err != nil {
			t.Fatal(err)
		}
		recorded = append(recorded, []byte(message))
		response, err := s.Authenticate([]byte(message))
		if err != nil || response.Err != nil {
			t.Fatal(err, response.Err)
		}
		message = string(response.Token)
	}
	if _, err := s.Handshake(sasl.NameScramSHA256, 1); err != nil { // reauthentication
		t.Fatal(err)
	}
	for where, s := range map[string]*Session{
		"another connection":  l.beginExchange(t, sasl.NameScramSHA256),
		"the same connection": s,
	} {
		if response, err := s.Authenticate(recorded[0]); err != nil || response.Err != nil {
			t.Fatal(err, response.Err)
		}
		if response, err := s.Authenticate(recorded[1]); err != nil || response.Err == nil || s.Err() == nil {
			t.Errorf("%s: got %+v, %v; want the replay rejected", where, response, err)
		}
	}
}

// A client can neither select a disabled mechanism nor switch during an exchange.
func TestMechanismDowngradeRejected(t *testing.T) {
	l := newScramListener(t)
	for _, weaker := range []string{sasl.NamePlain, "ANONYMOUS", "scram-sha-256", ""} {
		s := l.NewSession(netip.MustParseAddr("192.0.2.1"), nil)
		if offered, err := s.Handshake(weaker, 1); err != kerr.UnsupportedSaslMechanism || len(offered) != 2 ||
			s.Err() == nil {
			t.Errorf("%q: %v, %v", weaker, offered, err)
		}
	}
	s := l.beginExchange(t, sasl.NameScramSHA256)
	if _, err := s.Handshake(sasl.NameScramSHA512, 1); err != kerr.IllegalSaslState || s.Err() == nil {
		t.Errorf("mechanism switch: got %v, want ILLEGAL_SASL_STATE", err)
	}
	for _, first := range []string{"p=tls-unique,,n=alice,r=x", "n,,m=must-know,n=alice,r=x"} {
		s := l.beginExchange(t, sasl.NameScramSHA256)
		if response, err := s.Authenticate([]byte(first)); err != nil || response.Err == nil || s.Err() == nil {
			t.Errorf("%q: %+v, %v", first, response, err)
		}
	}
}

// mutableUser is a Users whose credential for alice can be changed or deleted.
type mutableUser struct {
	noUsers
	credential *sasl.Credential
}

func (u *mutableUser) Credential(_ sasl.Scram, user string) (sasl.Credential, bool) {
	if u.credential == nil || user != "alice" {
		return sasl.Credential{}, false
	}
	return *u.credential, true
}

// Delaying the final SCRAM message does not preserve a changed or deleted password.
func TestScramFailsIfCredentialChangesMidExchange(t *testing.T) {
	credential := func(password string) *sasl.Credential {
		salted, err := sasl.ScramSHA256.SaltPassword(password, []byte("salt"), sasl.MinIterations)
		if err != nil {
			t.Fatal(err)
		}
		return new(sasl.ScramSHA256.NewCredential(salted, []byte("salt"), sasl.MinIterations))
	}
	for name, c := range map[string]struct {
		updated *sasl.Credential
		wantOK  bool
	}{"the same": {credential("secret"), true}, "changed": {credential("other"), false}, "deleted": {nil, false}} {
		users := &mutableUser{credential: credential("secret")}
		security, err := New(Options{
			Listeners: []string{"SASL_PLAINTEXT"},
			Settings:  map[string]string{"sasl.enabled.mechanisms": "SCRAM-SHA-256"},
			Users:     users,
		})
		if err != nil {
			t.Fatal(err)
		}
		s := security.Listener("SASL_PLAINTEXT").beginExchange(t, sasl.NameScramSHA256)
		client, err := scram.SHA256.NewClient("alice", "secret", "")
		if err != nil {
			t.Fatal(err)
		}
		conversation := client.NewConversation()
		first, _ := conversation.Step("")
		response, _ := s.Authenticate([]byte(first))
		last, err := conversation.Step(string(response.Token))
		if err != nil {
			t.Fatal(err)
		}
		users.credential = c.updated
		if response, _ = s.Authenticate([]byte(last)); s.IsAuthenticated() != c.wantOK ||
			(response.Err == nil) != c.wantOK {
			t.Errorf("%s: unexpected result authenticated=%v, error %v", name, s.IsAuthenticated(), response.Err)
		}
	}
}
