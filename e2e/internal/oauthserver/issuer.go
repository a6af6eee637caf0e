// Package oauthserver provides an in-process OAuth token issuer for tests. It supports the client
// credentials grant, a JWKS endpoint, key rotation and simulated outages.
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
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Name and Audience are the iss and aud claims of issued tokens.
const (
	Name     = "https://issuer.test"
	Audience = "troupe"
)

// Secret is the client secret shared by all clients.
const Secret = "secret of a client"

// Issuer signs tokens with its newest key and publishes all keys. It is safe for concurrent use.
type Issuer struct {
	t      testing.TB
	server *httptest.Server

	mu       sync.Mutex
	keys     []*ecdsa.PrivateKey
	down     bool
	lifetime time.Duration
}

// Start starts an issuer with one key and stops it at test cleanup.
func Start(t testing.TB) *Issuer {
	t.Helper()

	i := &Issuer{t: t, lifetime: time.Hour}
	i.Rotate()

	mux := http.NewServeMux()
	mux.HandleFunc("GET /keys", i.handleKeys)
	mux.HandleFunc("POST /token", i.handleToken)
	i.server = httptest.NewServer(mux)
	t.Cleanup(i.server.Close)
	return i
}

// Settings returns the broker settings required to trust the issuer.
func (i *Issuer) Settings() map[string]string {
	return map[string]string{
		"sasl.oauthbearer.jwks.endpoint.url": i.server.URL + "/keys",
		"sasl.oauthbearer.expected.issuer":   Name,
		"sasl.oauthbearer.expected.audience": Audience,
	}
}

// TokenURL returns the token endpoint.
func (i *Issuer) TokenURL() string { return i.server.URL + "/token" }

// Rotate generates a new signing key.
func (i *Issuer) Rotate() {
	i.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		i.t.Fatalf("generate the OAuth signing key: %v", err)
	}

	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = append(i.keys, key)
}

// SetDown starts or ends an outage, during which requests fail with status 503.
func (i *Issuer) SetDown(down bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.down = down
}

// SetLifetime sets the lifetime of new tokens, which defaults to one hour.
func (i *Issuer) SetLifetime(d time.Duration) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.lifetime = d
}

// Token returns a token for user, with a groups claim if any groups are given.
func (i *Issuer) Token(user string, groups ...string) string {
	i.t.Helper()
	token, err := i.sign(user, groups...)
	if err != nil {
		i.t.Fatalf("sign an OAuth token for %s: %v", user, err)
	}
	return token
}

func keyID(key int) string { return fmt.Sprint("key-", key) }

func (i *Issuer) sign(user string, groups ...string) (string, error) {
	i.mu.Lock()
	newest := len(i.keys) - 1
	lifetime := i.lifetime
	key := jose.JSONWebKey{Key: i.keys[newest], KeyID: keyID(newest)}
	i.mu.Unlock()

	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	if err != nil {
		return "", err
	}

	now := time.Now()
	claims := map[string]any{"scope": "kafka"}
	if len(groups) > 0 {
		claims["groups"] = groups
	}
	return jwt.Signed(signer).Claims(jwt.Claims{
		Issuer:   Name,
		Audience: jwt.Audience{Audience},
		Subject:  user,
		IssuedAt: jwt.NewNumericDate(now),
		Expiry:   jwt.NewNumericDate(now.Add(lifetime)),
	}).Claims(claims).Serialize()
}

func (i *Issuer) handleKeys(w http.ResponseWriter, _ *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()

	var set jose.JSONWebKeySet
	for id, k := range i.keys {
		set.Keys = append(set.Keys, jose.JSONWebKey{
			Key: k.Public(), KeyID: keyID(id), Algorithm: string(jose.ES256), Use: "sig",
		})
	}
	i.writeResponse(w, set, nil)
}

// handleToken implements the client credentials grant.
func (i *Issuer) handleToken(w http.ResponseWriter, r *http.Request) {
	user, secret, ok := r.BasicAuth()
	// Kafka's clients send the secret verbatim, whereas RFC 6749 requires encoding.
	validSecret := secret == Secret || secret == url.QueryEscape(Secret)
	if !ok || !validSecret || r.FormValue("grant_type") != "client_credentials" {
		http.Error(w, "invalid client credentials", http.StatusUnauthorized)
		return
	}

	token, err := i.sign(user)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.writeResponse(w, map[string]any{
		"access_token": token, "token_type": "Bearer", "expires_in": int(i.lifetime.Seconds()),
	}, err)
}

// writeResponse writes body as JSON, or status 503 on error or during an outage. The caller must
// hold i.mu.
func (i *Issuer) writeResponse(w http.ResponseWriter, body any, err error) {
	if i.down {
		err = errors.New("down")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}

	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body) // the client reports a truncated response
}
