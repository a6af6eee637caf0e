package authn

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// issuer signs tokens and publishes its keys, unless it is down.
type issuer struct {
	t        *testing.T
	keys     atomic.Pointer[jose.JSONWebKeySet] // nil simulates an outage
	requests atomic.Int32
	*httptest.Server
}

func newIssuer(t *testing.T) *issuer {
	i := &issuer{t: t}
	i.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		i.requests.Add(1)
		keys := i.keys.Load()
		if keys == nil {
			http.Error(w, "down", http.StatusServiceUnavailable)
			return
		}
		_ = json.NewEncoder(w).Encode(keys) // the client reports an unreadable response
	}))
	t.Cleanup(i.Close)
	return i
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// publish serves the given public keys by ID.
func (i *issuer) publish(keys map[string]*ecdsa.PrivateKey) {
	set := &jose.JSONWebKeySet{}
	for id, k := range keys {
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: k.Public(), KeyID: id, Algorithm: "ES256", Use: "sig"})
	}
	i.keys.Store(set)
}

func sign(t *testing.T, algorithm jose.SignatureAlgorithm, key any, id string, claims map[string]any) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key},
		(&jose.SignerOptions{}).WithHeader("kid", id))
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(text)
	if err != nil {
		t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func unsignedToken(claims map[string]any) string {
	text, _ := json.Marshal(claims) // cannot fail for plain values
	return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none","kid":"a"}`)) + "." +
		base64.RawURLEncoding.EncodeToString(text) + "."
}

// A token needs the issuer's signature, the expected audience and a current validity period.
func TestTokens(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	i, a, unknownKey := newIssuer(t), newKey(t), newKey(t)
	i.publish(map[string]*ecdsa.PrivateKey{"a": a})
	s, err := New(Options{
		Listeners: []string{"SASL_PLAINTEXT"},
		Now:       func() time.Time { return now },
		Settings: map[string]string{
			"sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": i.URL,
			"sasl.oauthbearer.expected.audience": "other, troupe", "sasl.oauthbearer.expected.issuer": "https://issuer",
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	claims := func(change ...any) map[string]any {
		all := map[string]any{
			"iss": "https://issuer",
			"aud": []string{"troupe"},
			"sub": "alice",
			"exp": now.Add(time.Hour).Unix(),
		}
		for at := 0; at < len(change); at += 2 {
			all[change[at].(string)] = change[at+1]
			if change[at+1] == nil {
				delete(all, change[at].(string))
			}
		}
		return all
	}
	login := func(token string) (*sasl.Identity, error) {
		e, err := s.Listener("SASL_PLAINTEXT").findMechanism("OAUTHBEARER").newExchange(new(accountCheck))
		if err != nil {
			t.Fatal(err)
		}
		_, outcome, err := e.Step([]byte("n,,\x01auth=Bearer " + token + "\x01\x01"))
		if outcome == nil && err == nil {
			_, _, err = e.Step([]byte("\x01"))
		}
		if err != nil && strings.Contains(err.Error(), token[len(token)/2:]) {
			t.Errorf("error leaks the token: %v", err)
		}
		return outcome, err
	}
	if o, err := login(sign(t, jose.ES256, a, "a", claims())); err != nil || o.User != "alice" ||
		!o.Expires.Equal(now.Add(time.Hour)) {
		t.Errorf("%+v, %v", o, err)
	}
	public, err := x509.MarshalPKIXPublicKey(a.Public())
	if err != nil {
		t.Fatal(err)
	}
	for name, token := range map[string]string{
		"no signature":             unsignedToken(claims()),
		"HMAC with the public key": sign(t, jose.HS256, public, "a", claims()),
		"unknown key":              sign(t, jose.ES256, unknownKey, "a", claims()),
		"expired":                  sign(t, jose.ES256, a, "a", claims("exp", now.Add(-time.Minute).Unix())),
		"no expiry":                sign(t, jose.ES256, a, "a", claims("exp", nil)),
		"not valid yet":            sign(t, jose.ES256, a, "a", claims("nbf", now.Add(time.Minute).Unix())),
		"wrong issuer":             sign(t, jose.ES256, a, "a", claims("iss", "https://other")),
		"wrong audience":           sign(t, jose.ES256, a, "a", claims("aud", "console")),
		"no subject":               sign(t, jose.ES256, a, "a", claims("sub", nil)),
		"no token":                 "hello",
	} {
		if o, err := login(token); o != nil || err == nil {
			t.Errorf("%s: %+v", name, o)
		}
	}
	checkKeyRotation(t, i, a, &now, func(key crypto.Signer, id string) error {
		_, err := login(sign(t, jose.ES256, key, id, claims()))
		return err
	})
}

// checkKeyRotation verifies that new keys trigger rate-limited fetches and that cached keys survive
// an outage.
func checkKeyRotation(
	t *testing.T, i *issuer, a *ecdsa.PrivateKey, now *time.Time, login func(crypto.Signer, string) error,
) {
	t.Helper()
	b := newKey(t)
	i.publish(map[string]*ecdsa.PrivateKey{"a": a, "b": b})
	before := i.requests.Load()
	for range 3 {
		if err := login(b, "b"); err == nil {
			t.Error("new key accepted before a fetch")
		}
	}
	if n := i.requests.Load(); n != before {
		t.Errorf("got %d fetches within the minimum interval, want 0", n-before)
	}
	*now = now.Add(minJWKSFetchInterval)
	if err := login(b, "b"); err != nil {
		t.Errorf("token signed with a new key: %v", err)
	}
	i.keys.Store(nil)
	*now = now.Add(minJWKSFetchInterval)
	if err := login(b, "c"); err == nil {
		t.Error("unknown key ID accepted")
	}
	if err := login(a, "a"); err != nil {
		t.Errorf("while the issuer is down: %v", err)
	}
}

// OAUTHBEARER cannot start without a JWKS URL, audience and issuer.
func TestTokensNeedAudienceAndIssuer(t *testing.T) {
	for _, missing := range []string{
		"sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.expected.audience", "sasl.oauthbearer.expected.issuer",
	} {
		settings := map[string]string{
			"sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": "https://x",
			"sasl.oauthbearer.expected.audience": "troupe", "sasl.oauthbearer.expected.issuer": "https://issuer",
		}
		delete(settings, missing)
		if _, err := New(Options{Listeners: []string{"SASL_PLAINTEXT"}, Settings: settings}); err == nil ||
			!strings.Contains(err.Error(), missing) {
			t.Errorf("without %s: %v", missing, err)
		}
	}
}
