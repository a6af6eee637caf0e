// Package oauthserver is an issuer of tokens inside a test, as brokers and clients know Keycloak and the
// like: it signs them for whom it is asked by OAuth's client credentials, publishes its keys, takes
// others, and is down when it is told to be.
package oauthserver

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Name is what tokens say who made them, and Audience for whom.
const (
	Name     = "https://issuer.test"
	Audience = "troupe"
)

// Secret is that of every client.
const Secret = "secret of a client"

// Issuer signs tokens by its newest key, and publishes all. Its methods are safe for any goroutine.
type Issuer struct {
	t      testing.TB
	server *httptest.Server

	mu   sync.Mutex
	keys []*ecdsa.PrivateKey
	down bool
}

// Start starts an issuer with one key. It ends with the test.
func Start(t testing.TB) *Issuer {
	t.Helper()
	i := &Issuer{t: t}
	i.Rotate()
	pages := http.NewServeMux()
	pages.HandleFunc("GET /keys", i.publish)
	pages.HandleFunc("POST /token", i.hand)
	i.server = httptest.NewServer(pages)
	t.Cleanup(i.server.Close)
	return i
}

// Settings are Kafka's of a broker that trusts the issuer.
func (i *Issuer) Settings() map[string]string {
	return map[string]string{
		"sasl.oauthbearer.jwks.endpoint.url": i.server.URL + "/keys",
		"sasl.oauthbearer.expected.issuer":   Name,
		"sasl.oauthbearer.expected.audience": Audience,
	}
}

// TokenURL is where clients fetch their tokens.
func (i *Issuer) TokenURL() string { return i.server.URL + "/token" }

// Rotate has the issuer sign by another key from now on.
func (i *Issuer) Rotate() {
	i.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		i.t.Fatal(err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = append(i.keys, key)
}

// Down has the issuer answer nobody, or everybody again.
func (i *Issuer) Down(is bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.down = is
}

// Token makes a token of a user that holds for an hour.
func (i *Issuer) Token(user string) string {
	i.t.Helper()
	token, err := i.sign(user)
	if err != nil {
		i.t.Fatal(err)
	}
	return token
}

func nameOf(key int) string { return fmt.Sprint("key-", key) }

func (i *Issuer) sign(user string) (string, error) {
	i.mu.Lock()
	newest := len(i.keys) - 1
	key := jose.JSONWebKey{Key: i.keys[newest], KeyID: nameOf(newest)}
	i.mu.Unlock()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	if err != nil {
		return "", err
	}
	now := time.Now()
	return jwt.Signed(signer).Claims(jwt.Claims{
		Issuer: Name, Audience: jwt.Audience{Audience}, Subject: user, IssuedAt: jwt.NewNumericDate(now), Expiry: jwt.NewNumericDate(now.Add(time.Hour)),
	}).Claims(map[string]any{"scope": "kafka"}).Serialize()
}

func (i *Issuer) publish(w http.ResponseWriter, _ *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	var set jose.JSONWebKeySet
	for id, k := range i.keys {
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: k.Public(), KeyID: nameOf(id), Algorithm: string(jose.ES256), Use: "sig"})
	}
	i.answer(w, set, nil)
}

// hand gives a client a token of itself.
func (i *Issuer) hand(w http.ResponseWriter, r *http.Request) {
	user, secret, ok := r.BasicAuth()
	if !ok || secret != Secret || r.FormValue("grant_type") != "client_credentials" {
		http.Error(w, "no credentials of a client", http.StatusUnauthorized)
		return
	}
	token, err := i.sign(user)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.answer(w, map[string]any{"access_token": token, "token_type": "Bearer", "expires_in": 3600}, err)
}

// answer writes a page, unless the issuer is down.
func (i *Issuer) answer(w http.ResponseWriter, page any, err error) {
	if i.down {
		err = errors.New("down")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(page) // who asks says if it cannot be read
}
