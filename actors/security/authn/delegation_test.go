package authn

import (
	"encoding/base64"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// tokenUsers adds delegation tokens to a rotatingUser.
type tokenUsers struct {
	rotatingUser
	tokens map[string]metadata.Token
}

func (u *tokenUsers) Token(id string) (metadata.Token, bool) {
	t, ok := u.tokens[id]
	return t, ok
}

func TestDelegationTokenEndsWithPlainUser(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	writeUsers := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	writeUsers("alice:secret\npat:secret\nsam:secret\n")
	users := &tokenUsers{tokens: map[string]metadata.Token{}}
	users.credentials = map[sasl.Scram]sasl.Credential{}
	s, err := New(Options{
		Users: users, Settings: map[string]string{"sasl.plain.users.file": file, configdef.TokenSecret: "key"},
	})
	if err != nil {
		t.Fatal(err)
	}

	cases := []struct {
		id, owner, requester string
		wantValid            bool
	}{
		{"removed owner", "pat", "sam", false},
		{"removed requester", "sam", "pat", false},
		{"remaining user", "sam", "sam", true},
		{"user moved to SCRAM", "alice", "alice", true},
		{"certificate", "CN=bob", "CN=bob", true},
	}
	for _, c := range cases {
		users.tokens[c.id] = metadata.Token{
			Owner: "User:" + c.owner, Expires: math.MaxInt64, MaxExpiry: math.MaxInt64,
			PlainUsers: s.PlainUsers(c.owner, c.requester),
		}
	}

	users.setPassword(t, sasl.ScramSHA512, "secret")
	writeUsers("sam:secret\n")
	for _, watched := range s.watched {
		filewatch.ReloadAndLog(s.options.Logger, watched, nil)
	}

	for _, c := range cases {
		_, canLogIn := s.Web().DelegationOwner(c.id, base64.StdEncoding.EncodeToString(DelegationSecret("key", c.id)))
		if keepsSession := s.delegationTokens.account(c.id)(); canLogIn != c.wantValid || keepsSession != c.wantValid {
			t.Errorf("%s: got login %t and session %t, want %t", c.id, canLogIn, keepsSession, c.wantValid)
		}
	}
}
