package authn

import (
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/xdg-go/scram"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// alice is the one user of a cluster, by SCRAM.
type alice struct {
	noUsers
	credential sasl.Credential
}

func (a alice) Credential(_ sasl.Scram, user string) (sasl.Credential, bool) {
	return a.credential, user == "alice"
}

func withAlice(t *testing.T) *Listener {
	t.Helper()
	salted, err := sasl.ScramSHA256.SaltPassword("secret", []byte("salt"), sasl.MinIterations)
	if err != nil {
		t.Fatal(err)
	}
	s, err := New(Options{
		Listeners: []string{"SASL_PLAINTEXT"}, Settings: map[string]string{"sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512"},
		Users: alice{credential: sasl.ScramSHA256.NewCredential(salted, []byte("salt"), sasl.MinIterations)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return s.Listener("SASL_PLAINTEXT")
}

func (l *Listener) begins(t *testing.T, mechanism string) *Session {
	t.Helper()
	s := l.Open(netip.MustParseAddr("192.0.2.1"), nil)
	if _, err := s.Handshake(mechanism, 1); err != nil {
		t.Fatal(err)
	}
	return s
}

// Who has listened to a login cannot log in by what was said, not even on the same connection.
func TestALoginIsNotRepeated(t *testing.T) {
	l := withAlice(t)
	s := l.begins(t, sasl.NameScramSHA256)
	client, err := scram.SHA256.NewClient("alice", "secret", "")
	if err != nil {
		t.Fatal(err)
	}
	talk, heard := client.NewConversation(), [][]byte(nil)
	for said := ""; !s.Known(); {
		if said, err = talk.Step(said); err != nil {
			t.Fatal(err)
		}
		heard = append(heard, []byte(said))
		response, err := s.Authenticate([]byte(said))
		if err != nil || response.Err != nil {
			t.Fatal(err, response.Err)
		}
		said = string(response.Token)
	}
	if _, err := s.Handshake(sasl.NameScramSHA256, 1); err != nil { // a login is renewed
		t.Fatal(err)
	}
	for where, s := range map[string]*Session{"another connection": l.begins(t, sasl.NameScramSHA256), "the same connection": s} {
		if response, err := s.Authenticate(heard[0]); err != nil || response.Err != nil {
			t.Fatal(err, response.Err)
		}
		if response, err := s.Authenticate(heard[1]); err != nil || response.Err == nil || s.Refused() == nil {
			t.Errorf("%s: what was heard is taken: %+v, %v", where, response, err)
		}
	}
}

// Nobody is talked into a weaker mechanism than the listener offers, nor into another one later.
func TestMechanismsAreNotTalkedDown(t *testing.T) {
	l := withAlice(t)
	for _, weaker := range []string{sasl.NamePlain, "ANONYMOUS", "scram-sha-256", ""} {
		s := l.Open(netip.MustParseAddr("192.0.2.1"), nil)
		if offered, err := s.Handshake(weaker, 1); err != kerr.UnsupportedSaslMechanism || len(offered) != 2 || s.Refused() == nil {
			t.Errorf("%q: %v, %v", weaker, offered, err)
		}
	}
	s := l.begins(t, sasl.NameScramSHA256)
	if _, err := s.Handshake(sasl.NameScramSHA512, 1); err != kerr.IllegalSaslState || s.Refused() == nil {
		t.Errorf("another mechanism within an exchange: %v", err)
	}
	for _, first := range []string{"p=tls-unique,,n=alice,r=x", "n,,m=must-know,n=alice,r=x"} {
		s := l.begins(t, sasl.NameScramSHA256)
		if response, err := s.Authenticate([]byte(first)); err != nil || response.Err == nil || s.Refused() == nil {
			t.Errorf("%q: %+v, %v", first, response, err)
		}
	}
}

// changing is a cluster whose user alice changes, or is deleted.
type changing struct {
	noUsers
	credential *sasl.Credential
}

func (c *changing) Credential(_ sasl.Scram, user string) (sasl.Credential, bool) {
	if c.credential == nil || user != "alice" {
		return sasl.Credential{}, false
	}
	return *c.credential, true
}

// Who holds the last message of a login back does not log in by a password that was changed or
// deleted meanwhile.
func TestALoginThatIsHeldBackEndsWithItsPassword(t *testing.T) {
	credential := func(password string) *sasl.Credential {
		salted, err := sasl.ScramSHA256.SaltPassword(password, []byte("salt"), sasl.MinIterations)
		if err != nil {
			t.Fatal(err)
		}
		return new(sasl.ScramSHA256.NewCredential(salted, []byte("salt"), sasl.MinIterations))
	}
	for meanwhile, c := range map[string]struct {
		becomes *sasl.Credential
		known   bool
	}{"the same": {credential("secret"), true}, "changed": {credential("other"), false}, "deleted": {nil, false}} {
		users := &changing{credential: credential("secret")}
		security, err := New(Options{Listeners: []string{"SASL_PLAINTEXT"}, Settings: map[string]string{"sasl.enabled.mechanisms": "SCRAM-SHA-256"}, Users: users})
		if err != nil {
			t.Fatal(err)
		}
		s := security.Listener("SASL_PLAINTEXT").begins(t, sasl.NameScramSHA256)
		client, err := scram.SHA256.NewClient("alice", "secret", "")
		if err != nil {
			t.Fatal(err)
		}
		talk := client.NewConversation()
		first, _ := talk.Step("")
		response, _ := s.Authenticate([]byte(first))
		last, err := talk.Step(string(response.Token))
		if err != nil {
			t.Fatal(err)
		}
		users.credential = c.becomes
		if response, _ = s.Authenticate([]byte(last)); s.Known() != c.known || (response.Err == nil) != c.known {
			t.Errorf("%s: known is %v after %v", meanwhile, s.Known(), response.Err)
		}
	}
}
