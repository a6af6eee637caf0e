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
)

// logsIn has alice log in by PLAIN, or renew her login.
func (s *Session) logsIn(t *testing.T) {
	t.Helper()
	if _, err := s.Handshake(sasl.NamePlain, 1); err != nil {
		t.Fatal(err)
	}
	if response, err := s.Authenticate([]byte("\x00alice\x00secret")); err != nil || response.Err != nil {
		t.Fatal(err, response.Err)
	}
}

// Whose login has ended may log in again, and nothing else: not even what strangers may, whose time
// is short.
func TestALoginThatHasEndedAdmitsOnlyAnother(t *testing.T) {
	for how, end := range map[string]func(*Session, func(time.Duration)){
		"it has expired":      func(_ *Session, pass func(time.Duration)) { pass(time.Minute + time.Second) },
		"its token has ended": func(s *Session, _ func(time.Duration)) { s.token = "of which nobody knows" },
	} {
		l, pass := guarded(t)
		l.maxSessionLifetime = time.Minute
		s := l.Open(netip.MustParseAddr("192.0.2.1"), nil)
		s.logsIn(t)
		end(s, pass)
		for key := range kmsg.Key(kmsg.MaxKey + 1) {
			if err := s.Admits(key.Int16()); (err == nil) != (key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate) {
				t.Errorf("%s, and %s is answered: %v", how, key.Name(), err)
			}
		}
		s.logsIn(t)
		for key := range kmsg.Key(kmsg.MaxKey + 1) {
			if err := s.Admits(key.Int16()); err != nil {
				t.Errorf("%s and is renewed: %s: %v", how, key.Name(), err)
			}
		}
	}
}

// hostileTokens are first tokens of all mechanisms, of about so many bytes, in which something is
// repeated wherever a reader might keep each of them.
func hostileTokens(bytes int) (all []string) {
	text := func(json string) string { return base64.RawURLEncoding.EncodeToString([]byte(json)) }
	bearer := func(parts ...string) string { return "n,,\x01auth=Bearer " + strings.Join(parts, ".") + "\x01\x01" }
	const header = `{"alg":"ES256","kid":"a"`
	for _, one := range []string{"{},", "[],", "0,", `"",`, "[", ",", ".", "\x00", "\x01", "a=b,", "a=b\x01", "=2C"} {
		many := strings.Repeat(one, bytes*3/4/len(one))
		all = append(all, many, "\x00"+many, "\x00alice\x00"+many, "n,,"+many, "n,,n="+many+",r=x", "n,,n=alice,r=x,"+many, "n,,\x01"+many+"\x01\x01",
			bearer(many), bearer(text(header+`,"x":[`+many+`0]}`), text("{}"), "AA"), bearer(text(header+`,"x5c":[`+many+`""]}`), text("{}"), "AA"),
			bearer(text(header+"}"), text(`{"x":[`+many+`0]}`), "AA"), bearer(text(header+"}"), text("{}"), text(many)))
	}
	return all
}

// Strangers are counted by the bytes that they send. So no mechanism makes much more of those.
func TestTokensTakeMemoryInProportion(t *testing.T) {
	const times, besides = 12, 2 << 20
	l := withEverything(t)
	for _, bytes := range []int{longestHeader - 100, l.MaxBytes - 200} {
		for _, token := range hostileTokens(bytes) {
			for _, mechanism := range l.Mechanisms() {
				s, sent := l.begins(t, mechanism), []byte(token)
				if took := allocated(func() { _, _ = s.Authenticate(sent) }); took > times*len(token)+besides {
					t.Errorf("%s takes %d bytes for the %d of %.60q", mechanism, took, len(token), token)
				}
			}
		}
	}
}

// allocated is how many bytes f allocates, garbage included.
func allocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}
