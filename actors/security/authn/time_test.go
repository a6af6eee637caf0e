package authn

import (
	"math"
	"net/netip"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// Hashing dominates the login time and runs for both known and unknown users, over SASL and HTTP.
func TestLoginTimingHidesUserExistence(t *testing.T) {
	l := newScramListener(t)
	s := l.security
	newExchange, err := l.configurePlain(s.settingsOf(l.Name))
	if err != nil {
		t.Fatal(err)
	}
	methods := map[string]func(user string){
		"PLAIN": func(user string) {
			exchange, _ := newExchange(new(accountCheck))
			_, _, _ = exchange.Step([]byte("\x00" + user + "\x00guess"))
		},
		"HTTP": func(user string) { _, _ = s.Web().AuthenticatePassword(t.Context(), netip.Addr{}, user, "guess") },
	}
	for method, guess := range methods {
		fastest := map[string]time.Duration{"alice": math.MaxInt64, "mallory": math.MaxInt64}
		differ := func() bool {
			return fastest["alice"] > 3*fastest["mallory"] || fastest["mallory"] > 3*fastest["alice"]
		}
		// The minimum filters out scheduling noise. A busy machine needs more samples to find it.
		for i := 0; i < longtest.Size(5, 20) || i < 1000 && differ(); i++ {
			for user, before := range fastest {
				began := time.Now()
				guess(user)
				fastest[user] = min(before, time.Since(began))
			}
		}
		if differ() {
			t.Errorf("%s: got %s for a known user and %s for an unknown user, want within a factor of 3",
				method, fastest["alice"], fastest["mallory"])
		}
	}
}
