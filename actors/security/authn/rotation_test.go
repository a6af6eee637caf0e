package authn

import (
	"net/netip"
	"testing"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// rotatingUser is a Users whose only possible user is alice.
type rotatingUser struct {
	noUsers
	credentials map[sasl.Scram]sasl.Credential
	epoch       uint64
}

func (u *rotatingUser) UserEpoch(user string) (uint64, bool) {
	return u.epoch, user == "alice" && len(u.credentials) > 0
}

func (u *rotatingUser) Credential(s sasl.Scram, user string) (sasl.Credential, bool) {
	c, ok := u.credentials[s]
	return c, ok && user == "alice"
}

func (u *rotatingUser) setPassword(t *testing.T, s sasl.Scram, password string) {
	t.Helper()
	salted, err := s.SaltPassword(password, []byte("salt"), sasl.MinIterations)
	if err != nil {
		t.Fatal(err)
	}
	u.credentials[s] = s.NewCredential(salted, []byte("salt"), sasl.MinIterations)
}

func newRotatingUserListener(t *testing.T) (*Listener, *rotatingUser) {
	t.Helper()
	user := &rotatingUser{credentials: map[sasl.Scram]sasl.Credential{}}
	s, err := New(Options{
		Listeners: []string{"SASL_PLAINTEXT"}, Users: user,
		Settings: map[string]string{"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return s.Listener("SASL_PLAINTEXT"), user
}

func TestPasswordRotationOverlapsForPlainAndHTTP(t *testing.T) {
	l, user := newRotatingUserListener(t)
	for n, step := range []struct {
		mechanism          sasl.Scram
		password           string
		oldValid, newValid bool
	}{
		{sasl.ScramSHA512, "old", true, false},
		{sasl.ScramSHA256, "new", true, true},
		{sasl.ScramSHA512, "new", false, true},
	} {
		user.setPassword(t, step.mechanism, step.password)
		for password, want := range map[string]bool{"old": step.oldValid, "new": step.newValid} {
			plainErr := l.tryPlainLogin(t, "192.0.2.1", "alice", password)
			_, httpErr := l.security.Web().AuthenticatePassword(t.Context(), netip.Addr{}, "alice", password)
			if (plainErr == nil) != want || (httpErr == nil) != want {
				t.Errorf("step %d, %s password: got %v by PLAIN and %v over HTTP, want valid = %t",
					n, password, plainErr, httpErr, want)
			}
		}
	}
}
