package httpauth

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

// withTLSSource marks a request as received over TLS from address.
func withTLSSource(address string) func(*http.Request) {
	return func(r *http.Request) { r.RemoteAddr, r.TLS = address, &tls.ConnectionState{} }
}

// A rate-limited source is denied even with the correct token. Other sources and the local token
// are unaffected.
func TestTokenFailuresLimitedPerSource(t *testing.T) {
	at := func(format string) func(int) func(*http.Request) {
		return func(i int) func(*http.Request) { return withTLSSource(fmt.Sprintf(format, i+1)) }
	}
	proxied := func(i int) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set("X-Forwarded-For", fmt.Sprint("192.0.2.", i)) }
	}
	for name, c := range map[string]struct {
		attacker func(attempt int) func(*http.Request)
		operator func(*http.Request)
	}{
		"an address":   {at("192.0.2.1:%d"), withTLSSource("192.0.2.2:4")},
		"IPv6 network": {at("[2001:db8::%x]:4"), withTLSSource("[2001:db8:1::1]:4")},
		"this machine": {at("127.0.0.%d:4"), withTLSSource("192.0.2.2:4")},
		"local proxy":  {proxied, withTLSSource("127.0.0.1:4")},
	} {
		localToken, now := newTestLocalToken(t), time.Unix(1000, 0)
		g := New(Options{Token: "secret", LocalToken: localToken, Access: func() authz.Authorizer {
			return fakeAuthorizer{}
		}})
		g.now = func() time.Time { return now }
		statusFor := func(source func(*http.Request), token string) int {
			return sendRequest(g.RequireDescribe,
				func(r *http.Request) { source(r); withBearerToken(token)(r) }).StatusCode
		}
		for i := range 2 * failureBurst {
			statusFor(c.attacker(i), "guess")
		}
		if got := statusFor(c.attacker(200), "secret"); got != http.StatusTooManyRequests {
			t.Errorf("%s: correct token while limited: got status %d, want 429", name, got)
		}
		for range 2 * failureBurst { // valid tokens are not counted
			if got := statusFor(c.operator, "secret"); got != http.StatusOK {
				t.Fatalf("%s: other source got status %d, want 200", name, got)
			}
		}
		if got := statusFor(withTLSSource("127.0.0.1:4"), localToken.token); got != http.StatusOK {
			t.Errorf("%s: local token got status %d, want 200", name, got)
		}
		now = now.Add(time.Second)
		if got := statusFor(c.attacker(0), "secret"); got != http.StatusOK {
			t.Errorf("%s: got status %d after one second, want 200", name, got)
		}
	}
}

// The limiter's memory is bounded regardless of the number of sources.
func TestTokenFailureLimiterEvictsSources(t *testing.T) {
	var limiter tokenFailureLimiter
	for i := range maxTrackedSources + 1 {
		r := &http.Request{RemoteAddr: fmt.Sprintf("10.%d.%d.%d:4", i>>16, i>>8&255, i&255)}
		limiter.allowAttempt(r, time.Unix(1000, 0), false)
	}
	if len(limiter.bySource) > maxTrackedSources {
		t.Errorf("tracking %d sources, want at most maxTrackedSources", len(limiter.bySource))
	}
}
