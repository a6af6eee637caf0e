package authn

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// userWithToken adds a delegation token owned by alice.
type userWithToken struct{ singleUser }

func (userWithToken) Token(id string) (metadata.Token, bool) {
	return metadata.Token{ID: id, Owner: "alice", Expires: 1 << 50}, id == "token"
}

// newAllMechanismsListener returns a listener with every mechanism and random secrets. Its clock
// advances on each read, which avoids rate limiting.
func newAllMechanismsListener(f testing.TB) *Listener {
	f.Helper()
	salted, err := sasl.ScramSHA256.SaltPassword(rand.Text(), []byte("salt"), sasl.MinIterations)
	if err != nil {
		f.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.Fatal(err)
	}
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "a"}}})
	if err != nil {
		f.Fatal(err)
	}
	keys := filepath.Join(f.TempDir(), "keys")
	if err := os.WriteFile(keys, text, 0o600); err != nil {
		f.Fatal(err)
	}
	now := time.Unix(1_800_000_000, 0)
	s, err := New(Options{
		Listeners: []string{"SASL_PLAINTEXT"}, Now: func() time.Time { now = now.Add(time.Second); return now },
		Users: userWithToken{
			singleUser{credential: sasl.ScramSHA256.NewCredential(salted, []byte("salt"), sasl.MinIterations)},
		},
		Settings: map[string]string{
			"sasl.enabled.mechanisms":            "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
			configdef.TokenSecret:                rand.Text(),
			"sasl.oauthbearer.jwks.endpoint.url": "file://" + keys, "sasl.oauthbearer.expected.issuer": "i",
			"sasl.oauthbearer.expected.audience": "a",
		},
	})
	if err != nil {
		f.Fatal(err)
	}
	return s.Listener("SASL_PLAINTEXT")
}

// No message sequence authenticates without a secret.
func FuzzSession(f *testing.F) {
	l := newAllMechanismsListener(f)
	f.Add("PLAIN", "PLAIN", []byte("\x00alice\x00secret"), []byte(""))
	f.Add("SCRAM-SHA-256", "SCRAM-SHA-512", []byte("n,,n=alice,r=abc"), []byte("c=biws,r=abc,p=AAAA"))
	f.Add("SCRAM-SHA-256", "PLAIN", []byte("n,,n=token,r=abc,tokenauth=true"), []byte("c=biws,r=abc,p=AAAA"))
	f.Add("OAUTHBEARER", "OAUTHBEARER", []byte("n,,\x01auth=Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbGljZSJ9.\x01\x01"),
		[]byte("\x01"))
	f.Fuzz(func(t *testing.T, mechanism, other string, one, two []byte) {
		s := l.NewSession(netip.MustParseAddr("192.0.2.1"), nil)
		for at, name := range []string{mechanism, other, mechanism} {
			_, _ = s.Handshake(name, int16(at%2)) // continue even after a rejection
			for _, token := range [][]byte{one, two} {
				_, _ = s.Authenticate(token)
				if s.IsAuthenticated() || s.Principal() != authz.Anonymous {
					t.Fatalf("mechanisms %q, %q with tokens %q, %q authenticated as %s",
						mechanism, other, one, two, s.Principal())
				}
			}
		}
	})
}
