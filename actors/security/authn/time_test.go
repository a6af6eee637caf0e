package authn

import (
	"math"
	"net/netip"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// A wrong password takes as long for a user that there is as for one that there is not: both are
// hashed, which is nearly all of it. So nobody finds out names by a clock, over SASL or over HTTP.
func TestTimeTellsNoNames(t *testing.T) {
	l := withAlice(t)
	s := l.security
	holds, err := l.newPasswordVerifier(listenerSettings{s.settings, l.Name})
	if err != nil {
		t.Fatal(err)
	}
	ways := map[string]func(user string){
		"PLAIN": func(user string) { _, _, _ = sasl.NewPlain(holds).Step([]byte("\x00" + user + "\x00guess")) },
		"HTTP":  func(user string) { _, _ = s.Web().Password(t.Context(), netip.Addr{}, user, "guess") },
	}
	for way, guess := range ways {
		fastest := map[string]time.Duration{"alice": math.MaxInt64, "mallory": math.MaxInt64}
		for range 20 { // the fastest of them was not disturbed
			for user, before := range fastest {
				began := time.Now()
				guess(user)
				fastest[user] = min(before, time.Since(began))
			}
		}
		if known, unknown := fastest["alice"], fastest["mallory"]; known > 3*unknown || unknown > 3*known {
			t.Errorf("%s: a wrong password takes %s for alice and %s for nobody", way, known, unknown)
		}
	}
}
