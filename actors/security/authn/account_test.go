package authn

import (
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/xdg-go/scram"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// logIn returns a session of alice, who must have the password "secret".
func (l *Listener) logIn(t *testing.T, mechanism string) *Session {
	t.Helper()
	client, err := scram.SHA256.NewClient("alice", "secret", "")
	if err != nil {
		t.Fatal(err)
	}
	s, conversation := l.beginExchange(t, mechanism), client.NewConversation()
	for message := ""; !s.IsAuthenticated(); {
		if mechanism == sasl.NamePlain {
			message = "\x00alice\x00secret"
		} else if message, err = conversation.Step(message); err != nil {
			t.Fatal(err)
		}
		response, err := s.Authenticate([]byte(message))
		if err != nil || response.Err != nil {
			t.Fatal(err, response.Err)
		}
		message = string(response.Token)
	}
	return s
}

func (s *Session) checkUsable(t *testing.T, after string, want bool) {
	t.Helper()
	if err := s.CheckRequest(kmsg.Produce.Int16()); (err == nil) != want || s.CanManageTokens() != want {
		t.Errorf("%s after %s: got %v and CanManageTokens = %t, want usable = %t",
			s.mechanism, after, err, s.CanManageTokens(), want)
	}
}

func TestSessionEndsWithScramUser(t *testing.T) {
	for _, mechanism := range []string{sasl.NamePlain, sasl.NameScramSHA256} {
		l, user := newRotatingUserListener(t)
		user.setPassword(t, sasl.ScramSHA256, "secret")
		s, unused := l.logIn(t, mechanism), l.logIn(t, mechanism)
		user.setPassword(t, sasl.ScramSHA256, "new")
		s.checkUsable(t, "a password change", true)
		user.setPassword(t, sasl.ScramSHA512, "new")
		delete(user.credentials, sasl.ScramSHA256)
		s.checkUsable(t, "a mechanism change", true)
		clear(user.credentials)
		s.checkUsable(t, "deletion", false)
		user.epoch++
		user.setPassword(t, sasl.ScramSHA256, "secret")
		unused.checkUsable(t, "re-creation", false)
		l.logIn(t, mechanism).checkUsable(t, "a new login", true)
	}
}

func TestSessionEndsWithFileUser(t *testing.T) {
	l, _ := newPasswordListener(t)
	rewrite := func(users string) {
		if err := os.WriteFile(l.security.options.Settings["sasl.plain.users.file"], []byte(users), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, file := range l.security.watched {
			if _, err := file.Reload(); err != nil {
				t.Fatal(err)
			}
		}
	}
	s := l.logIn(t, sasl.NamePlain)
	rewrite("alice:new")
	s.checkUsable(t, "a password change", true)
	rewrite("bob:secret")
	s.checkUsable(t, "removal", false)
}
