package authn

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// signatures are those that tokens may have. They are made with a key that the broker does not
// hold: a token that is signed by a secret (HMAC), or not at all, is refused before its key is
// looked for.
var signatures = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// verifier says who a token is of, by Kafka's settings sasl.oauthbearer.*.
type verifier struct {
	keys     func(kid string) []jose.JSONWebKey
	audience []string
	issuer   string
	user     string // the claim that names the user
	skew     time.Duration
	now      func() time.Time
}

func (l *Listener) bearer(in listenerSettings) (func() (sasl.Exchange, error), error) {
	v := verifier{
		audience: in.list("sasl.oauthbearer.expected.audience"), issuer: in.of("sasl.oauthbearer.expected.issuer"),
		user: in.of("sasl.oauthbearer.sub.claim.name"), now: l.security.options.Now,
	}
	endpoint := in.of("sasl.oauthbearer.jwks.endpoint.url")
	if endpoint == "" || len(v.audience) == 0 || v.issuer == "" {
		return nil, errors.New("OAUTHBEARER needs sasl.oauthbearer.jwks.endpoint.url, sasl.oauthbearer.expected.issuer and sasl.oauthbearer.expected.audience: " +
			"without the last two, tokens that were made for others would open the door")
	}
	v.skew = time.Duration(in.value("sasl.oauthbearer.clock.skew.seconds").Int()) * time.Second
	var err error
	if v.keys, err = l.security.newKeyLookup(in, endpoint); err != nil {
		return nil, err
	}
	return func() (sasl.Exchange, error) { return sasl.NewBearer(v.verify), nil }, nil
}

// longestHeader bounds the part of a token that is decoded before its signature is looked at, which
// can take a hundred times its size in memory. Most have 100 bytes; one with a chain of
// certificates has some thousands.
const longestHeader = 16 << 10

// verify returns who a token is of. Errors have nothing of the token.
func (v *verifier) verify(token string) (sasl.Identity, error) {
	if header, _, _ := strings.Cut(token, "."); len(header) > longestHeader {
		return sasl.Identity{}, fmt.Errorf("the header of the token has %d bytes, at most %d", len(header), longestHeader)
	}
	parsed, err := jwt.ParseSigned(token, signatures)
	if err != nil || len(parsed.Headers) != 1 {
		return sasl.Identity{}, errors.New("the token is not a JWT with a signature by RSA, ECDSA or EdDSA")
	}
	claims, all := jwt.Claims{}, map[string]any{}
	if err := v.claims(parsed, &claims, &all); err != nil {
		return sasl.Identity{}, err
	}
	user, _ := all[v.user].(string)
	if user == "" {
		return sasl.Identity{}, fmt.Errorf("the token has no claim %s", v.user)
	}
	if err := v.holds(claims); err != nil {
		return sasl.Identity{}, &sasl.AuthError{User: user, Err: err}
	}
	return sasl.Identity{User: user, Expires: claims.Expiry.Time()}, nil
}

var errSignature = errors.New("the token's signature is of no key that its issuer has published")

// claims reads the claims if the signature is one of the issuer's.
func (v *verifier) claims(t *jwt.JSONWebToken, into ...any) error {
	header := t.Headers[0]
	for _, key := range v.keys(header.KeyID) {
		if !key.IsPublic() || !key.Valid() || key.Use != "" && key.Use != "sig" || key.Algorithm != "" && key.Algorithm != header.Algorithm {
			continue
		}
		if err := t.Claims(key.Key, into...); err == nil {
			return nil
		}
	}
	return errSignature
}

// holds looks whether a token is for us, and for now.
func (v *verifier) holds(c jwt.Claims) error {
	now := v.now()
	switch {
	case c.Issuer != v.issuer:
		return fmt.Errorf("the token is of the issuer %.100q", c.Issuer)
	case !slices.ContainsFunc(v.audience, c.Audience.Contains):
		return errors.New("the token is for another audience")
	case c.Expiry == nil:
		return errors.New("the token does not say when it expires")
	case now.After(c.Expiry.Time().Add(v.skew)):
		return errors.New("the token has expired")
	case c.NotBefore != nil && now.Add(v.skew).Before(c.NotBefore.Time()), c.IssuedAt != nil && now.Add(v.skew).Before(c.IssuedAt.Time()):
		return errors.New("the token does not hold yet")
	}
	return nil
}

// parseKeys reads a JWKS. Keys of kinds that are not known are left out, as those that are no
// public keys: one that is a secret would let everybody sign who reads it.
func parseKeys(text []byte) (*jose.JSONWebKeySet, error) {
	var raw struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text, &raw); err != nil {
		return nil, errors.New("it is no JSON Web Key Set")
	}
	set := &jose.JSONWebKeySet{}
	for _, r := range raw.Keys {
		var k jose.JSONWebKey
		if k.UnmarshalJSON(r) == nil && k.IsPublic() {
			set.Keys = append(set.Keys, k)
		}
	}
	if len(set.Keys) == 0 {
		return nil, errors.New("there is no public key in it")
	}
	return set, nil
}

// of returns the keys of a set that a token may be signed by: those with its id, or all if it has
// none.
func of(set *jose.JSONWebKeySet, kid string) []jose.JSONWebKey {
	switch {
	case set == nil:
		return nil
	case strings.TrimSpace(kid) == "":
		return set.Keys
	}
	return set.Key(kid)
}
