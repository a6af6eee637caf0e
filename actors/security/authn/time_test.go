package authn

import (
	"math"
	"net/netip"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// Hashing dominates the login time and runs for both known and unknown users, over SASL and HTTP.
func TestLoginTimingHidesUserExistence(t *testing.T) {
	l := newScramListener(t)
	s := l.security
	verify, err := l.newPasswordVerifier(s.settingsOf(l.Name))
	if err != nil {
		t.Fatal(err)
	}
	methods := map[string]func(user string){
		"PLAIN": func(user string) { _, _, _ = sasl.NewPlain(verify).Step([]byte("\x00" + user + "\x00guess")) },
		"HTTP":  func(user string) { _, _ = s.Web().AuthenticatePassword(t.Context(), netip.Addr{}, user, "guess") },
	}
	for method, guess := range methods {
		fastest := map[string]time.Duration{"alice": math.MaxInt64, "mallory": math.MaxInt64}
		for range 20 { // the minimum filters out scheduling noise
			for user, before := range fastest {
				began := time.Now()
				guess(user)
				fastest[user] = min(before, time.Since(began))
			}
		}
		if known, unknown := fastest["alice"], fastest["mallory"]; known > 3*unknown || unknown > 3*known {
			t.Errorf("%s: got %s for a known user and %s for an unknown user, want within a factor of 3",
				method, known, unknown)
		}
	}
}
