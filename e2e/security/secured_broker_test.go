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
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// securedBroker has an mTLS listener, a SASL_SSL listener with all mechanisms, ACLs and delegation
// tokens.
type securedBroker struct {
	*testing.T
	ca                 *testCA
	issuer             *oauthserver.Issuer
	mtlsAddr, saslAddr string // listener addresses
	alice              sasl.Mechanism
	tlsOpt             kgo.Opt
}

func startSecuredBroker(t *testing.T) securedBroker {
	ca, tokens := newTestCA(t), oauthserver.Start(t)
	options := append(ca.brokerOptions(), troupetest.Topic("orders", 3), troupetest.Listener("SSL"),
		troupetest.Listener("SASL_SSL"),
		troupetest.Setting("listener.name.ssl.ssl.client.auth", "required"),
		troupetest.Setting(configdef.TokenSecret, "planted-secret"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"),
		troupetest.Setting("sasl.plain.users.file", ca.write("users", []byte("alice:planted-secret\n"))),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
		troupetest.Setting("super.users", "User:ANONYMOUS;User:alice"),
		troupetest.Setting("connection.failed.authentication.delay.ms", "1"))
	for name, value := range tokens.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	c := inprocess.Start(t, options...)
	alice := plain.Auth{User: "alice", Pass: "planted-secret"}.AsMechanism()
	return securedBroker{
		t, ca, tokens, c.ListenerAddresses("SSL")[0], c.ListenerAddresses("SASL_SSL")[0], alice,
		kgo.DialTLSConfig(ca.clientTLSConfig()),
	}
}

// dialTLS opens a TLS connection without sending a request.
func (b securedBroker) dialTLS(address string, config *tls.Config) rawConn {
	b.Helper()
	conn, err := tls.Dial("tcp", address, config)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { conn.Close() })
	return rawConn{conn, b}
}

// tryWrongPassword returns the authentication error, or a connection error if the broker
// disconnects without checking the password.
func (b securedBroker) tryWrongPassword(user string) error {
	b.Helper()
	r := b.dialTLS(b.saslAddr, b.ca.clientTLSConfig())
	defer r.Close()
	r.handshake(1)
	q := kmsg.NewPtrSASLAuthenticateRequest()
	q.SASLAuthBytes, q.Version = []byte("\x00"+user+"\x00guess"), 1
	resp, err := r.roundTrip(q)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(int16(binary.BigEndian.Uint16(resp)))
}

// testPasswordGuessing checks that failed logins are rate limited. A previously authenticated user
// must not be locked out.
func (b securedBroker) testPasswordGuessing() {
	if err := logIn(b.T, b.saslAddr, b.alice, b.tlsOpt); err != nil {
		b.Fatal(err)
	}
	const burst, perSecond, attempts = 100, 10, 130
	start := time.Now()
	for range attempts {
		if err := b.tryWrongPassword("mallory"); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			b.Fatalf("got %v, want SASL_AUTHENTICATION_FAILED", err)
		}
	}
	if elapsed := time.Since(start); attempts > burst+perSecond*elapsed.Seconds()+1 {
		b.Errorf("broker checked %d guesses in %s, which exceeds the rate limit", attempts, elapsed)
	}
}

// testForgedTokens checks that OAuth tokens forged from public information are rejected.
func (b securedBroker) testForgedTokens() {
	keys, err := http.Get(b.issuer.Settings()["sasl.oauthbearer.jwks.endpoint.url"])
	if err != nil {
		b.Fatal(err)
	}
	defer keys.Body.Close()
	public, err := io.ReadAll(keys.Body)
	if err != nil {
		b.Fatal(err)
	}
	text := base64.RawURLEncoding.EncodeToString
	real := strings.Split(b.issuer.Token("bob"), ".")
	claims := text(fmt.Appendf(nil, `{"iss":%q,"aud":%q,"sub":"alice","exp":%d}`, oauthserver.Name,
		oauthserver.Audience, time.Now().Add(time.Hour).Unix()))
	byKey := text([]byte(`{"alg":"HS256","kid":"key-0"}`)) + "." + claims
	mac := hmac.New(sha256.New, public)
	mac.Write([]byte(byKey))
	for name, token := range map[string]string{
		"no signature":                    text([]byte(`{"alg":"none","kid":"key-0"}`)) + "." + claims + ".",
		"an HMAC keyed by the public key": byKey + "." + text(mac.Sum(nil)),
		"another token's signature":       real[0] + "." + claims + "." + real[2],
	} {
		if err := logIn(b.T, b.saslAddr, oauth.Auth{Token: token}.AsMechanism(), b.tlsOpt); !errors.Is(err,
			kerr.SaslAuthenticationFailed) {
			b.Errorf("a token with %s: %v", name, err)
		}
	}
}

// testOversizedToken checks that an oversized raw SASL token closes the connection.
func (b securedBroker) testOversizedToken() {
	r := b.dialTLS(b.saslAddr, b.ca.clientTLSConfig())
	r.handshake(0)
	if _, err := r.Write(binary.BigEndian.AppendUint32(nil, 600<<10)); err != nil {
		b.Fatal(err)
	}
	if n, err := r.Read(make([]byte, 1)); n > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		b.Errorf("a token of 600 KiB: %d, %v", n, err)
	}
}

// tryClientCertificate reports whether the broker accepts the client and whether the TLS session
// was resumed.
func (b securedBroker) tryClientCertificate(config *tls.Config) (accepted, resumed bool) {
	b.Helper()
	conn, err := tls.Dial("tcp", b.mtlsAddr, config)
	if err != nil {
		return false, false
	}
	defer conn.Close()
	// The client observes a certificate rejection only after the handshake.
	_, err = rawConn{conn, b}.roundTrip(kmsg.NewPtrApiVersionsRequest())
	return err == nil, conn.ConnectionState().DidResume
}

// testRemovedCA checks that a certificate is rejected after its CA is removed, even with session
// resumption.
func (b securedBroker) testRemovedCA() {
	other := newTestCA(b)
	_, foreign := other.issue(certs.Request{Name: "client"})
	if accepted, _ := b.tryClientCertificate(b.ca.clientTLSConfig(foreign)); accepted {
		b.Error("certificate from an untrusted CA was accepted")
	}
	_, own := b.ca.issue(certs.Request{Name: "client"})
	attacker := b.ca.clientTLSConfig(own)
	attacker.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	b.tryClientCertificate(attacker)
	if accepted, resumed := b.tryClientCertificate(attacker); !accepted || !resumed {
		b.Fatalf("valid certificate: got accepted=%t, resumed=%t, want both true", accepted, resumed)
	}
	next, _ := other.PEM()
	b.ca.write("ca.pem", next)
	polltest.Until(b.T, "new CA is loaded", func() bool {
		accepted, _ := b.tryClientCertificate(b.ca.clientTLSConfig(foreign))
		return accepted
	})
	if accepted, resumed := b.tryClientCertificate(attacker); accepted {
		b.Errorf("certificate from the removed CA was accepted (resumed=%t)", resumed)
	}
}

// Each attack must fail, and a legitimate user must be able to work afterwards.
func TestSecuredBrokerResistsAttacks(t *testing.T) {
	longtest.Require(t)
	t.Parallel() // Most of the time is spent waiting for file reloads.
	a := startSecuredBroker(t)
	for name, attack := range map[string]func(securedBroker){
		"guesses":                       securedBroker.testPasswordGuessing,
		"forgeries":                     securedBroker.testForgedTokens,
		"oversized token":               securedBroker.testOversizedToken,
		"certificate from a removed CA": securedBroker.testRemovedCA,
	} {
		t.Run(name, func(t *testing.T) {
			a.T = t
			attack(a)
			checkProduceConsume(t, []string{a.saslAddr}, kgo.SASL(a.alice), a.tlsOpt)
		})
	}
}
