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
	"github.com/troupe-mq/troupe/protocol/jaas"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// newPasswordListener returns a SASL listener with a manual clock.
func newPasswordListener(t *testing.T) (l *Listener, advanceClock func(time.Duration)) {
	t.Helper()
	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte("alice:secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	now := time.Unix(1_000_000, 0)
	s, err := New(Options{
		Listeners: []string{"SASL_PLAINTEXT"},
		Now:       func() time.Time { return now },
		Settings: map[string]string{
			"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256", "sasl.plain.users.file": users,
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	s.loginLimiter.maxDelay = 0 // the clock does not advance during a wait
	return s.Listener("SASL_PLAINTEXT"), func(d time.Duration) { now = now.Add(d) }
}

// tryPlainLogin attempts PLAIN on a new session. It returns ErrCredentials for a wrong password and
// errTooManyFailures if rate-limited.
func (l *Listener) tryPlainLogin(t *testing.T, from, user, password string) error {
	t.Helper()
	s := l.NewSession(netip.MustParseAddr(from), nil)
	if _, err := s.Handshake(sasl.NamePlain, 1); err != nil {
		t.Fatal(err)
	}
	response, err := s.Authenticate([]byte("\x00" + user + "\x00" + password))
	if err == nil && response.Err != nil {
		err = sasl.ErrCredentials
	}
	return err
}

// recordFailures records n failed logins without the cost of hashing their passwords.
func (l *Listener) recordFailures(from, user string, n int) {
	for range n {
		l.security.loginLimiter.recordFailure(netip.MustParseAddr(from), user, l.security.options.Now())
	}
}

// usersInOtherBuckets returns n user names that do not share a bucket with user. The hash seed is
// random, so one in usersPerAddress fixed names would.
func (l *loginLimiter) usersInOtherBuckets(user string, n int) (others []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := netip.IPv4Unspecified() // the user hash does not depend on the address
	for i := 0; len(others) < n; i++ {
		if other := fmt.Sprint("user", i); l.origins(from, other) != l.origins(from, user) {
			others = append(others, other)
		}
	}
	return others
}

// Repeated failures throttle one user without affecting other users at the address.
func TestLoginLimiterIsolatesUsers(t *testing.T) {
	l, advanceClock := newPasswordListener(t)
	const nat = "192.0.2.1"
	attacker := l.security.loginLimiter.usersInOtherBuckets("alice", 1)[0]
	remaining := longtest.Size(10, userFailureBurst)
	l.recordFailures(nat, attacker, userFailureBurst-remaining)

	checked := 0
	for range 3 * userFailureBurst {
		if err := l.tryPlainLogin(t, nat, attacker, "guess"); errors.Is(err, sasl.ErrCredentials) {
			checked++
		}
	}
	if checked != remaining {
		t.Errorf("got %d checked attempts, want %d", checked, remaining)
	}
	if err := l.tryPlainLogin(t, nat, "alice", "secret"); err != nil {
		t.Errorf("other user at the same address: %v", err)
	}
	if err := l.tryPlainLogin(t, "198.51.100.1", attacker, "guess"); !errors.Is(err, sasl.ErrCredentials) {
		t.Errorf("same user at another address: got %v, want ErrCredentials", err)
	}
	advanceClock(time.Second)
	for checked = 0; l.tryPlainLogin(t, nat, attacker, "guess") != errTooManyFailures; checked++ {
	}
	if checked != userFailuresPerSecond {
		t.Errorf("got %d checked attempts after one second, want %d", checked, userFailuresPerSecond)
	}
}

// A user who has logged in from an address can do so again during an attack from that address.
func TestLoginLimiterExemptsKnownUserFromAddressLimit(t *testing.T) {
	l, advanceClock := newPasswordListener(t)
	const nat = "192.0.2.1"
	if err := l.tryPlainLogin(t, nat, "alice", "secret"); err != nil {
		t.Fatal(err)
	}
	attempts, from, now := &l.security.loginLimiter, netip.MustParseAddr(nat), l.security.options.Now
	guess := func(user string) bool { // charges a failure without hashing a password
		checked := attempts.allowAttempt(from, user, now())
		if checked {
			attempts.recordFailure(from, user, now())
		}
		return checked
	}
	advanceClock(24 * time.Hour)
	checked := true
	for _, user := range attempts.usersInOtherBuckets("alice", 4*addressFailureBurst) {
		checked = guess(user)
	}
	if checked {
		t.Fatal("address limit not enforced")
	}
	if err := l.tryPlainLogin(t, nat, "alice", "secret"); err != nil {
		t.Errorf("previously authenticated user: %v", err)
	}
}

// The address limit applies when each attempt uses a different user name.
func TestLoginLimiterLimitsAddress(t *testing.T) {
	longtest.Require(t)
	a, now, from := loginLimiter{}, time.Unix(1_000_000, 0), netip.MustParseAddr("2001:db8::1")
	checked := 0
	for i := range 10 * addressFailureBurst {
		if user := fmt.Sprint("user", i); a.allowAttempt(from, user, now) {
			a.recordFailure(from, user, now)
			checked++
		}
	}
	if checked > addressFailureBurst || checked < addressFailureBurst/2 {
		t.Errorf("got %d checked attempts, want at most %d and at least half of that", checked, addressFailureBurst)
	}
	for i := range 2 * maxBuckets {
		from := netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
		a.recordFailure(from, "user", now)
	}
	if len(a.buckets) > maxBuckets {
		t.Errorf("got %d buckets, want at most %d", len(a.buckets), maxBuckets)
	}
}

// Attempts without a user name, such as signed tokens, guess no password and cause no lockout.
func TestLoginLimiterIgnoresAttemptsWithoutUser(t *testing.T) {
	l, _ := newPasswordListener(t)
	for range 2 * userFailureBurst {
		s := l.NewSession(netip.MustParseAddr("192.0.2.1"), nil)
		if _, err := s.Handshake(sasl.NamePlain, 1); err != nil {
			t.Fatal(err)
		}
		if response, err := s.Authenticate([]byte("no token")); err != nil || response.Err == nil {
			t.Fatalf("%+v: %v", response, err)
		}
	}
}

// passwordSlotCount is captured at initialization because -cpu changes GOMAXPROCS later.
var passwordSlotCount = preauth.HalfCPUs()

// acquireAllSlots holds every password check slot until free is called.
func acquireAllSlots() (free func()) {
	for range passwordSlotCount {
		passwordCheckSlots.Acquire(netip.Addr{}, nil)
	}
	return func() {
		for range passwordSlotCount {
			passwordCheckSlots.Release()
		}
	}
}

// wrongPasswordLogins returns a function per login method that submits a wrong password from a
// fixed address.
func wrongPasswordLogins(ctx context.Context, l *Listener) map[string]func(user string) error {
	from := netip.MustParseAddr("192.0.2.1")
	return map[string]func(string) error{
		"PLAIN": func(user string) error {
			s := l.NewSession(from, ctx.Done())
			_, _ = s.Handshake(sasl.NamePlain, 1) // PLAIN is enabled
			_, err := s.Authenticate([]byte("\x00" + user + "\x00guess"))
			return cmp.Or(err, sasl.ErrCredentials)
		},
		"HTTP": func(user string) error {
			_, err := l.security.Web().AuthenticatePassword(ctx, from, user, "guess")
			return err
		},
	}
}

// Password checks use at most half of the CPUs. Excess checks wait until the client disconnects.
func TestPasswordCheckWaitsForSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := newPasswordListener(t)
		defer acquireAllSlots()()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for method, guess := range wrongPasswordLogins(ctx, l) {
			if err := guess("bob"); err != errClientDisconnected {
				t.Errorf("%s without a free slot: got %v, want errClientDisconnected", method, err)
			}
		}
	})
}

// Concurrent attempts are subject to the same limit as sequential attempts.
func TestLoginLimiterBoundsConcurrentAttempts(t *testing.T) {
	remaining := longtest.Size(10, userFailureBurst)

	for _, method := range []string{"PLAIN", "HTTP"} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := newPasswordListener(t)
			l.recordFailures("192.0.2.1", "alice", userFailureBurst-remaining)

			guess, free := wrongPasswordLogins(t.Context(), l)[method], acquireAllSlots()
			var all sync.WaitGroup
			var checked atomic.Int64
			for range 10 * userFailureBurst {
				all.Go(func() {
					if guess("alice") != errTooManyFailures {
						checked.Add(1)
					}
				})
			}
			synctest.Wait()
			free()
			all.Wait()
			if n := int(checked.Load()); n < remaining || n >= remaining+passwordSlotCount {
				t.Errorf("%s: got %d checked attempts, want about %d", method, n, remaining)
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

// Clients that retry an outdated password delay the correct password, and remain subject to the rate limit.
func TestLoginLimiterAdmitsCorrectPasswordAmongStaleClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Options{Listeners: []string{"SASL_PLAINTEXT"}, Now: time.Now, Settings: map[string]string{
			"sasl.enabled.mechanisms":                             "PLAIN",
			"listener.name.sasl_plaintext.plain.sasl.jaas.config": jaas.Plain + ` required user_app="new";`,
		}})
		if err != nil {
			t.Fatal(err)
		}
		const nat = "192.0.2.1"
		l, start := s.Listener("SASL_PLAINTEXT"), time.Now()
		for range userFailureBurst {
			s.loginLimiter.recordFailure(netip.MustParseAddr(nat), "app", start)
		}
		var stale sync.WaitGroup
		var checked atomic.Int64
		var stop atomic.Bool
		for range longtest.Size(5, 20) {
			stale.Go(func() {
				for ; !stop.Load(); <-time.After(time.Millisecond) {
					if l.tryPlainLogin(t, nat, "app", "old") == sasl.ErrCredentials {
						checked.Add(1)
					}
				}
			})
		}
		synctest.Wait()
		for range 3 {
			if err := l.tryPlainLogin(t, nat, "app", "new"); err != nil {
				t.Errorf("correct password: %v", err)
			}
		}
		stop.Store(true)
		stale.Wait()
		if n, limit := checked.Load(), int64(time.Since(start).Seconds()*userFailuresPerSecond)+1; n == 0 || n > limit {
			t.Errorf("verified %d wrong passwords, want 1 to %d", n, limit)
		}
	})
}

// Above the limit, a SCRAM exchange can start, but its proof is not verified.
func TestLoginLimiterAppliesToScramProof(t *testing.T) {
	l, _ := newPasswordListener(t)
	from := netip.MustParseAddr("192.0.2.1")
	for i := range userFailureBurst + 1 {
		s := l.NewSession(from, nil)
		_, _ = s.Handshake("SCRAM-SHA-256", 1) // the mechanism is enabled
		if r, err := s.Authenticate([]byte("n,,n=alice,r=nonce")); err != nil || r.Err != nil {
			t.Fatalf("first message: got %v and %v", r.Err, err)
		}
		if _, err := s.Authenticate([]byte("c=biws,r=nonce,p=AAAA")); (err != nil) != (i == userFailureBurst) {
			t.Fatalf("proof %d: got error %v, want one only after %d failures", i, err, userFailureBurst)
		}
	}
}
