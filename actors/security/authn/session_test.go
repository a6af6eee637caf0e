package authn

import (
	"encoding/base64"
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// mustLogIn authenticates or reauthenticates as alice with PLAIN.
func (s *Session) mustLogIn(t *testing.T) {
	t.Helper()
	if _, err := s.Handshake(sasl.NamePlain, 1); err != nil {
		t.Fatal(err)
	}
	if response, err := s.Authenticate([]byte("\x00alice\x00secret")); err != nil || response.Err != nil {
		t.Fatal(err, response.Err)
	}
}

// An expired session rejects even ApiVersions, because no login timeout limits it.
func TestExpiredSessionAllowsOnlyReauthentication(t *testing.T) {
	for how, end := range map[string]func(*Session, func(time.Duration)){
		"session expired": func(_ *Session, advanceClock func(time.Duration)) {
			advanceClock(time.Minute + time.Second)
		},
		"delegation token removed": func(s *Session, _ func(time.Duration)) {
			s.account.Store(new(s.listener.security.delegationTokens.account("unknown")))
		},
	} {
		l, advanceClock := newPasswordListener(t)
		l.findMechanism(sasl.NamePlain).maxSessionLifetime = time.Minute
		s := l.NewSession(netip.MustParseAddr("192.0.2.1"), nil)
		s.mustLogIn(t)
		end(s, advanceClock)
		for key := range kmsg.Key(kmsg.MaxKey + 1) {
			if err := s.CheckRequest(key.Int16()); (err == nil) != (key == kmsg.SASLHandshake ||
				key == kmsg.SASLAuthenticate) {
				t.Errorf("%s: unexpected CheckRequest(%s) result: %v", how, key.Name(), err)
			}
		}
		s.mustLogIn(t)
		for key := range kmsg.Key(kmsg.MaxKey + 1) {
			if err := s.CheckRequest(key.Int16()); err != nil {
				t.Errorf("%s, after reauthentication: %s: %v", how, key.Name(), err)
			}
		}
	}
}

// hostileTokens returns initial tokens of about the given size for all mechanisms, with repeated
// elements that could amplify parser allocations.
func hostileTokens(bytes int) (all []string) {
	text := func(json string) string { return base64.RawURLEncoding.EncodeToString([]byte(json)) }
	bearer := func(parts ...string) string { return "n,,\x01auth=Bearer " + strings.Join(parts, ".") + "\x01\x01" }
	const header = `{"alg":"ES256","kid":"a"`
	for _, one := range []string{"{},", "[],", "0,", `"",`, "[", ",", ".", "\x00", "\x01", "a=b,", "a=b\x01", "=2C"} {
		many := strings.Repeat(one, bytes*3/4/len(one))
		all = append(all, many, "\x00"+many, "\x00alice\x00"+many, "n,,"+many, "n,,n="+many+",r=x",
			"n,,n=alice,r=x,"+many, "n,,\x01"+many+"\x01\x01",
			bearer(many), bearer(text(header+`,"x":[`+many+`0]}`), text("{}"), "AA"),
			bearer(text(header+`,"x5c":[`+many+`""]}`), text("{}"), "AA"),
			bearer(text(header+"}"), text(`{"x":[`+many+`0]}`), "AA"), bearer(text(header+"}"), text("{}"), text(many)))
	}
	return all
}

// Unauthenticated clients are charged by bytes sent, so no mechanism may allocate much more.
func TestSASLAllocationProportionalToInput(t *testing.T) {
	longtest.Require(t)
	const factor, overhead = 12, 2 << 20
	l := newAllMechanismsListener(t)
	for _, bytes := range []int{maxJWTHeaderBytes - 100, l.MaxBytes - 200} {
		for _, token := range hostileTokens(bytes) {
			for _, mechanism := range l.Mechanisms() {
				s, sent := l.beginExchange(t, mechanism), []byte(token)
				if took := allocatedBytes(func() { _, _ = s.Authenticate(sent) }); took > factor*len(token)+overhead {
					t.Errorf("%s allocated %d bytes for the %d-byte token %.60q", mechanism, took, len(token), token)
				}
			}
		}
	}
}

// allocatedBytes returns the total bytes allocated by f, including garbage.
func allocatedBytes(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func TestAbortExchangeFailsOnlyIncompleteExchange(t *testing.T) {
	l, _ := newPasswordListener(t)
	s := l.NewSession(netip.MustParseAddr("192.0.2.1"), nil)
	if s.AbortExchange() {
		t.Error("aborted an exchange before the handshake")
	}
	if s.mustLogIn(t); s.AbortExchange() {
		t.Error("aborted a completed exchange")
	}
	if _, err := s.Handshake(sasl.NamePlain, 1); err != nil {
		t.Fatal(err)
	}
	if !s.AbortExchange() || s.Err() == nil {
		t.Error("the session survived an interrupted exchange")
	}
}
