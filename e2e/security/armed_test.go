package security

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// armed is a broker with everything on: certificates of clients at one door, every mechanism of
// SASL over TLS at the other, ACLs, and delegation tokens.
type armed struct {
	*testing.T
	ca                     *authority
	issuer                 *oauthserver.Issuer
	byCertificate, byLogin string // where the doors are
	alice                  sasl.Mechanism
	encrypting             kgo.Opt
}

func startArmed(t *testing.T) armed {
	ca, tokens := newAuthority(t), oauthserver.Start(t)
	options := append(ca.brokers(), troupetest.Topic("orders", 3), troupetest.Listener("SSL"), troupetest.Listener("SASL_SSL"),
		troupetest.Setting("listener.name.ssl.ssl.client.auth", "required"), troupetest.Setting(configdef.TokenSecret, "planted-secret"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"),
		troupetest.Setting("sasl.plain.users.file", ca.write("users", []byte("alice:planted-secret\n"))),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer), troupetest.Setting("super.users", "User:ANONYMOUS;User:alice"),
		troupetest.Setting("connection.failed.authentication.delay.ms", "1"))
	for name, value := range tokens.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	c := troupetest.Start(t, options...)
	alice := plain.Auth{User: "alice", Pass: "planted-secret"}.AsMechanism()
	return armed{t, ca, tokens, c.ListenerAddresses("SSL")[0], c.ListenerAddresses("SASL_SSL")[0], alice, kgo.DialTLSConfig(ca.trusting())}
}

// encrypted is a connection that is encrypted and says nothing yet.
func (a armed) encrypted(address string, config *tls.Config) raw {
	a.Helper()
	conn, err := tls.Dial("tcp", address, config)
	if err != nil {
		a.Fatal(err)
	}
	a.Cleanup(func() { conn.Close() })
	return raw{conn, a}
}

// guess returns what becomes of a password: io.EOF or the like if nobody has looked at it.
func (a armed) guess(user string) error {
	a.Helper()
	r := a.encrypted(a.byLogin, a.ca.trusting())
	defer r.Close()
	r.handshake(1)
	q := kmsg.NewPtrSASLAuthenticateRequest()
	q.SASLAuthBytes, q.Version = []byte("\x00"+user+"\x00guess"), 1
	answer, err := r.ask(q)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(int16(binary.BigEndian.Uint16(answer)))
}

// Guesses are answered at a bounded rate, and keep nobody out who was in before.
func (a armed) guesses() {
	if err := logIn(a.T, a.byLogin, a.alice, a.encrypting); err != nil {
		a.Fatal(err)
	}
	const many = 1000
	looked := 0
	for ; looked < many && errors.Is(a.guess("mallory"), kerr.SaslAuthenticationFailed); looked++ {
	}
	if looked < 10 || looked == many {
		a.Errorf("%d guesses were looked at", looked)
	}
}

// forgeries are tokens that anybody can make who knows what everybody may.
func (a armed) forgeries() {
	keys, err := http.Get(a.issuer.Settings()["sasl.oauthbearer.jwks.endpoint.url"])
	if err != nil {
		a.Fatal(err)
	}
	defer keys.Body.Close()
	public, err := io.ReadAll(keys.Body)
	if err != nil {
		a.Fatal(err)
	}
	text := base64.RawURLEncoding.EncodeToString
	real := strings.Split(a.issuer.Token("bob"), ".")
	claims := text(fmt.Appendf(nil, `{"iss":%q,"aud":%q,"sub":"alice","exp":%d}`, oauthserver.Name, oauthserver.Audience, time.Now().Add(time.Hour).Unix()))
	byKey := text([]byte(`{"alg":"HS256","kid":"key-0"}`)) + "." + claims
	mac := hmac.New(sha256.New, public)
	mac.Write([]byte(byKey))
	for name, token := range map[string]string{
		"no signature":      text([]byte(`{"alg":"none","kid":"key-0"}`)) + "." + claims + ".",
		"by the public key": byKey + "." + text(mac.Sum(nil)),
		"of bob's":          real[0] + "." + claims + "." + real[2],
	} {
		if err := logIn(a.T, a.byLogin, oauth.Auth{Token: token}.AsMechanism(), a.encrypting); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			a.Errorf("a token with %s: %v", name, err)
		}
	}
}

// tooLarge is a token that comes bare, and larger than any.
func (a armed) tooLarge() {
	r := a.encrypted(a.byLogin, a.ca.trusting())
	r.handshake(0)
	if _, err := r.Write(binary.BigEndian.AppendUint32(nil, 600<<10)); err != nil {
		a.Fatal(err)
	}
	if n, err := r.Read(make([]byte, 1)); n > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		a.Errorf("a token of 600 KiB: %d, %v", n, err)
	}
}

// comesIn reports whether a certificate opens the door, and whether an earlier session did.
func (a armed) comesIn(config *tls.Config) (in, resumed bool) {
	a.Helper()
	conn, err := tls.Dial("tcp", a.byCertificate, config)
	if err != nil {
		return false, false
	}
	defer conn.Close()
	// what a server says of a certificate comes after the handshake
	_, err = raw{conn, a}.ask(kmsg.NewPtrApiVersionsRequest())
	return err == nil, conn.ConnectionState().DidResume
}

// A certificate is worth nothing once its authority is gone, also to who was in before and goes on
// with that session.
func (a armed) stolen() {
	other := newAuthority(a)
	_, foreign := other.issue(certs.Request{Name: "client"})
	if in, _ := a.comesIn(a.ca.trusting(foreign)); in {
		a.Error("a certificate of another authority opens the door")
	}
	_, own := a.ca.issue(certs.Request{Name: "client"})
	thief := a.ca.trusting(own)
	thief.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	a.comesIn(thief)
	if in, resumed := a.comesIn(thief); !in || !resumed {
		a.Fatalf("a client with a certificate: in %t, session resumed %t", in, resumed)
	}
	next, _ := other.PEM()
	a.ca.write("ca.pem", next)
	until(a.T, "the new authority does not count", func() bool { in, _ := a.comesIn(a.ca.trusting(foreign)); return in })
	if in, resumed := a.comesIn(thief); in {
		a.Errorf("a certificate of the old authority opens the door, by its earlier session: %t", resumed)
	}
}

// None of these gets in where everything is on, and alice works after each.
func TestAttacksOnABrokerWithEverythingOn(t *testing.T) {
	longtest.Require(t)
	t.Parallel() // it waits for files to be looked at
	a := startArmed(t)
	for name, attack := range map[string]func(armed){"guesses": armed.guesses, "forgeries": armed.forgeries, "a token too large": armed.tooLarge, "a stolen certificate": armed.stolen} {
		t.Run(name, func(t *testing.T) {
			a.T = t
			attack(a)
			works(t, []string{a.byLogin}, kgo.SASL(a.alice), a.encrypting)
		})
	}
}
