package httpauth

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

// from has a request come from an address, over TLS.
func from(address string) func(*http.Request) {
	return func(r *http.Request) { r.RemoteAddr, r.TLS = address, &tls.ConnectionState{} }
}

// Who has guessed too often learns nothing more, not even by the right token. Operators elsewhere
// notice nothing of it, nor does who has the node's own token.
func TestGuessesAtTheTokenAreBounded(t *testing.T) {
	at := func(format string) func(int) func(*http.Request) {
		return func(i int) func(*http.Request) { return from(fmt.Sprintf(format, i+1)) }
	}
	proxied := func(i int) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set("X-Forwarded-For", fmt.Sprint("192.0.2.", i)) }
	}
	for who, c := range map[string]struct {
		guesser  func(attempt int) func(*http.Request)
		operator func(*http.Request)
	}{
		"an address":                {at("192.0.2.1:%d"), from("192.0.2.2:4")},
		"a network of version 6":    {at("[2001:db8::%x]:4"), from("[2001:db8:1::1]:4")},
		"this machine":              {at("127.0.0.%d:4"), from("192.0.2.2:4")},
		"whoever comes via a proxy": {proxied, from("127.0.0.1:4")},
	} {
		own, now := written(t), time.Unix(1000, 0)
		g := New(Options{Token: "secret", LocalToken: own, Access: func() authz.Authorizer { return authorized{} }})
		g.now = func() time.Time { return now }
		look := func(comes func(*http.Request), token string) int {
			return asked(g.RequireDescribe, func(r *http.Request) { comes(r); bearing(token)(r) }).StatusCode
		}
		for i := range 2 * failureBurst {
			look(c.guesser(i), "guess")
		}
		if got := look(c.guesser(200), "secret"); got != http.StatusTooManyRequests {
			t.Errorf("%s guesses right at last: %d", who, got)
		}
		for range 2 * failureBurst { // what is right counts for nothing
			if got := look(c.operator, "secret"); got != http.StatusOK {
				t.Fatalf("while %s guesses, an operator elsewhere: %d", who, got)
			}
		}
		if got := look(from("127.0.0.1:4"), own.token); got != http.StatusOK {
			t.Errorf("while %s guesses, the node's own token: %d", who, got)
		}
		now = now.Add(time.Second)
		if got := look(c.guesser(0), "secret"); got != http.StatusOK {
			t.Errorf("%s, a second later: %d", who, got)
		}
	}
}

// However many addresses guess, what is kept of them is bounded.
func TestGuessersAreForgotten(t *testing.T) {
	var all tokenFailureLimiter
	for i := range maxTrackedSources + 1 {
		r := &http.Request{RemoteAddr: fmt.Sprintf("10.%d.%d.%d:4", i>>16, i>>8&255, i&255)}
		all.allowAttempt(r, time.Unix(1000, 0), false)
	}
	if len(all.bySource) > maxTrackedSources {
		t.Errorf("%d are remembered", len(all.bySource))
	}
}
