package authn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// guarded is a listener for passwords at a time that stands still.
func guarded(t *testing.T) (l *Listener, pass func(time.Duration)) {
	t.Helper()
	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte("alice:secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	now := time.Unix(1_000_000, 0)
	s, err := New(Options{Listeners: []string{"SASL_PLAINTEXT"}, Now: func() time.Time { return now }, Settings: map[string]string{
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256", "sasl.plain.users.file": users,
	}})
	if err != nil {
		t.Fatal(err)
	}
	return s.Listener("SASL_PLAINTEXT"), func(d time.Duration) { now = now.Add(d) }
}

// tries logs in by PLAIN over a connection of its own: ErrCredentials for a wrong password,
// errTooMany if nobody looked at it.
func (l *Listener) tries(t *testing.T, from, user, password string) error {
	t.Helper()
	s := l.Open(netip.MustParseAddr(from), nil)
	if _, err := s.Handshake(sasl.NamePlain, 1); err != nil {
		t.Fatal(err)
	}
	response, err := s.Authenticate([]byte("\x00" + user + "\x00" + password))
	if err == nil && response.Err != nil {
		err = sasl.ErrCredentials
	}
	return err
}

// Who guesses passwords, or has an old one, is slowed down; others behind the same address log in.
func TestGuessesLockOutTheirUserAlone(t *testing.T) {
	l, pass := guarded(t)
	const nat = "192.0.2.1"
	looked := 0
	for range 3 * userFailureBurst {
		if err := l.tries(t, nat, "mallory", "guess"); errors.Is(err, sasl.ErrCredentials) {
			looked++
		}
	}
	if looked != userFailureBurst {
		t.Errorf("%d guesses at one user were looked at, want %d", looked, userFailureBurst)
	}
	if err := l.tries(t, nat, "alice", "secret"); err != nil {
		t.Errorf("another user behind the same address: %v", err)
	}
	if err := l.tries(t, "198.51.100.1", "mallory", "guess"); !errors.Is(err, sasl.ErrCredentials) {
		t.Errorf("the same user from elsewhere: %v", err)
	}
	pass(time.Second)
	for looked = 0; l.tries(t, nat, "mallory", "guess") != errTooMany; looked++ {
	}
	if looked != userFailuresPerSecond {
		t.Errorf("%d guesses in a second after that, want %d", looked, userFailuresPerSecond)
	}
}

// Who has logged in from an address does so again, whatever others behind it do.
func TestGuessersKeepNobodyOutWhoWasIn(t *testing.T) {
	l, pass := guarded(t)
	const nat = "192.0.2.1"
	if err := l.tries(t, nat, "alice", "secret"); err != nil {
		t.Fatal(err)
	}
	attempts, from, now := &l.security.loginLimiter, netip.MustParseAddr(nat), l.security.options.Now
	guess := func(user string) bool { // as a listener counts it, without the work of looking
		looked := attempts.allowAttempt(from, user, now())
		if looked {
			attempts.recordFailure(from, user, now())
		}
		return looked
	}
	pass(24 * time.Hour)
	looked := true
	for i := range 4 * addressFailureBurst {
		looked = guess(fmt.Sprint("user", i))
	}
	if looked {
		t.Fatal("the address is not bounded")
	}
	pass(userFailureBurst / userFailuresPerSecond * time.Second / 2) // some of those names count as alice's
	for i := range 4 * addressFailureBurst {
		if user := fmt.Sprint("user", i%10); attempts.origins(from, user) != attempts.origins(from, "alice") {
			guess(user)
		}
	}
	if err := l.tries(t, nat, "alice", "secret"); err != nil {
		t.Errorf("who was in before: %v", err)
	}
}

// Whoever takes another name for each guess is bounded by the address.
func TestGuessesAtManyUsersAreBounded(t *testing.T) {
	a, now, from := loginLimiter{}, time.Unix(1_000_000, 0), netip.MustParseAddr("2001:db8::1")
	looked := 0
	for i := range 10 * addressFailureBurst {
		if user := fmt.Sprint("user", i); a.allowAttempt(from, user, now) {
			a.recordFailure(from, user, now)
			looked++
		}
	}
	if looked > addressFailureBurst || looked < addressFailureBurst/2 {
		t.Errorf("%d guesses were looked at, want %d at most", looked, addressFailureBurst)
	}
	for i := range 2 * maxBuckets {
		from := netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
		a.recordFailure(from, "user", now)
	}
	if len(a.buckets) > maxBuckets {
		t.Errorf("%d are remembered, at most %d", len(a.buckets), maxBuckets)
	}
}

// Who says no name, as by a token that is signed, guesses at nobody's password: others behind the
// same address log in all the same.
func TestWhoSaysNoNameLocksNobodyOut(t *testing.T) {
	l, _ := guarded(t)
	for range 2 * userFailureBurst {
		s := l.Open(netip.MustParseAddr("192.0.2.1"), nil)
		if _, err := s.Handshake(sasl.NamePlain, 1); err != nil {
			t.Fatal(err)
		}
		if response, err := s.Authenticate([]byte("no token")); err != nil || response.Err == nil {
			t.Fatalf("%+v: %v", response, err)
		}
	}
}

// turns is how many proving has: -cpu changes the number of processors later.
var turns = preauth.HalfTheProcessors()

// occupied takes all turns of proving, until what it returns is called.
func occupied() (free func()) {
	for range turns {
		passwordCheckSlots.Take(netip.Addr{}, nil)
	}
	return func() {
		for range turns {
			passwordCheckSlots.Give()
		}
	}
}

// guessers are the ways to send a password, from one address and until ctx ends.
func guessers(ctx context.Context, l *Listener) map[string]func(user string) error {
	from := netip.MustParseAddr("192.0.2.1")
	return map[string]func(string) error{
		"PLAIN": func(user string) error {
			s := l.Open(from, ctx.Done())
			_, _ = s.Handshake(sasl.NamePlain, 1) // it is offered
			_, err := s.Authenticate([]byte("\x00" + user + "\x00guess"))
			return cmp.Or(err, sasl.ErrCredentials)
		},
		"HTTP": func(user string) error {
			_, err := l.security.Web().Password(ctx, from, user, "guess")
			return err
		},
	}
}

// Half of the processors are for others than those who send passwords. These wait, until gone.
func TestPasswordsWaitForAProcessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := guarded(t)
		defer occupied()()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for way, guess := range guessers(ctx, l) {
			if err := guess("bob"); err != errClientDisconnected {
				t.Errorf("%s, beside as many as may be looked at: %v", way, err)
			}
		}
	})
}

// Guesses that are sent all at once are bounded as those are that come one by one.
func TestGuessesAtOnceAreBounded(t *testing.T) {
	for _, way := range []string{"PLAIN", "HTTP"} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := guarded(t)
			guess, free := guessers(t.Context(), l)[way], occupied()
			var all sync.WaitGroup
			var looked atomic.Int64
			for range 10 * userFailureBurst {
				all.Go(func() {
					if guess("alice") != errTooMany {
						looked.Add(1)
					}
				})
			}
			synctest.Wait()
			free()
			all.Wait()
			if n := int(looked.Load()); n < userFailureBurst || n >= userFailureBurst+turns {
				t.Errorf("%s: %d guesses were looked at, want %d", way, n, userFailureBurst)
			}
		})
	}
}

func TestAttemptsChargeFailuresBeyondBurst(t *testing.T) {
	a, now, from := loginLimiter{}, time.Unix(1_000_000, 0), netip.MustParseAddr("192.0.2.1")
	for range userFailureBurst + userFailuresPerSecond {
		a.recordFailure(from, "alice", now)
	}
	if a.allowAttempt(from, "alice", now.Add(time.Second)) || !a.allowAttempt(from, "alice", now.Add(2*time.Second)) {
		t.Error("the excess failures must delay the next attempt by one second")
	}
}
