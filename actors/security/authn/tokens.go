package authn

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

// signatureAlgorithms lists the accepted JWT algorithms, all asymmetric. HMAC-signed and unsigned
// tokens are rejected before key lookup.
var signatureAlgorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384,
	jose.ES512, jose.EdDSA,
}

// jwtVerifier validates OAuth bearer tokens according to sasl.oauthbearer.*.
type jwtVerifier struct {
	keys        keyLookup
	audience    []string
	anyAudience bool // the audience is not verified
	groups      groupsClaim
	issuer      string
	userClaim   string // the claim that names the user
	skew        time.Duration
	now         func() time.Time
}

func (l *Listener) configureOAuthBearer(in listenerSettings) (exchangeFactory, error) {
	v := jwtVerifier{
		audience:  in.list("sasl.oauthbearer.expected.audience"),
		issuer:    in.text("sasl.oauthbearer.expected.issuer"),
		userClaim: in.text("sasl.oauthbearer.sub.claim.name"),
		now:       l.security.options.Now,
		groups: groupsClaim{
			name:     in.text("sasl.oauthbearer.groups.claim.name"),
			required: in.value("sasl.oauthbearer.groups.claim.required").Bool(),
		},
	}
	v.anyAudience = len(v.audience) == 0 && in.value("sasl.oauthbearer.allow.unverified.audience").Bool()

	endpoint := in.text("sasl.oauthbearer.jwks.endpoint.url")
	lacksAudience := len(v.audience) == 0 && !v.anyAudience
	if endpoint == "" || lacksAudience || v.issuer == "" {
		return nil, errors.New("OAUTHBEARER needs sasl.oauthbearer.jwks.endpoint.url, " +
			"sasl.oauthbearer.expected.issuer and sasl.oauthbearer.expected.audience: without the " +
			"last two, tokens issued for other services would be accepted. For tokens without an audience, " +
			"set sasl.oauthbearer.allow.unverified.audience to true")
	}

	v.skew = time.Duration(in.value("sasl.oauthbearer.clock.skew.seconds").Int()) * time.Second
	var err error
	if v.keys, err = l.newKeyLookup(in, endpoint); err != nil {
		return nil, err
	}

	l.security.jwtVerifiers = append(l.security.jwtVerifiers, &v)
	return func(account *accountCheck) (sasl.Exchange, error) {
		*account = permanentAccount
		return sasl.NewBearer(v.verify), nil
	}, nil
}

// maxJWTHeaderBytes limits the header, which is decoded before signature verification and can
// expand a hundredfold in memory. Typical headers have 100 bytes, or a few thousand with a
// certificate chain.
const maxJWTHeaderBytes = 16 << 10

// verify validates token and returns its identity. Errors never include the encoded token.
func (v *jwtVerifier) verify(token string) (sasl.Identity, error) {
	if header, _, _ := strings.Cut(token, "."); len(header) > maxJWTHeaderBytes {
		return sasl.Identity{}, fmt.Errorf("JWT header too large: got %d bytes, maximum is %d",
			len(header), maxJWTHeaderBytes)
	}

	parsed, err := jwt.ParseSigned(token, signatureAlgorithms)
	if err != nil || len(parsed.Headers) != 1 {
		return sasl.Identity{}, errors.New("token is not a JWT signed with RSA, ECDSA or EdDSA")
	}

	var claims jwt.Claims
	all := map[string]any{}
	if err := v.decodeVerifiedClaims(parsed, &claims, &all); err != nil {
		return sasl.Identity{}, err
	}

	user, _ := all[v.userClaim].(string)
	if user == "" {
		return sasl.Identity{}, fmt.Errorf("the token has no claim %s", v.userClaim)
	}
	if err := v.validateClaims(claims); err != nil {
		return sasl.Identity{}, &sasl.AuthError{User: user, Err: err}
	}

	identity := sasl.Identity{User: user, Expires: claims.Expiry.Time()}
	if v.groups.name != "" {
		groups, err := v.groups.read(all)
		if err != nil {
			return sasl.Identity{}, &sasl.AuthError{User: user, Err: fmt.Errorf("%w: %w", errGroupsClaim, err)}
		}
		identity.Groups = new(string(groups))
	}
	return identity, nil
}

var errSignature = errors.New("token signature matches no key published by the issuer")

// decodeVerifiedClaims decodes the claims if an issuer key verifies the signature. It returns
// sasl.ErrUnavailable if an outage of the issuer may hide that key, and errSignature otherwise.
func (v *jwtVerifier) decodeVerifiedClaims(t *jwt.JSONWebToken, into ...any) error {
	header := t.Headers[0]
	keys, err := v.keys(header.KeyID)
	if err != nil && v.isNamedIssuer(t) {
		return err
	}

	for _, key := range keys {
		if key.Algorithm != "" && key.Algorithm != header.Algorithm {
			continue
		}

		if err := t.Claims(key.Key, into...); err == nil {
			return nil
		}
	}
	return errSignature
}

// isNamedIssuer reports whether the unverified token claims to be from v's issuer. No key can make
// another token valid, so its rejection need not wait for the end of an outage.
func (v *jwtVerifier) isNamedIssuer(t *jwt.JSONWebToken) bool {
	var claims struct {
		Issuer string `json:"iss"`
	}
	return t.UnsafeClaimsWithoutVerification(&claims) == nil && claims.Issuer == v.issuer
}

// validateClaims checks the issuer, audience and validity period.
func (v *jwtVerifier) validateClaims(c jwt.Claims) error {
	now := v.now()
	switch {
	case c.Issuer != v.issuer:
		return fmt.Errorf("unexpected token issuer %.100q", c.Issuer)
	case !v.anyAudience && !slices.ContainsFunc(v.audience, c.Audience.Contains):
		return errors.New("token audience does not match sasl.oauthbearer.expected.audience")
	case c.Expiry == nil:
		return errors.New("token has no exp claim")
	case now.After(c.Expiry.Time().Add(v.skew)):
		return errors.New("the token has expired")
	case c.NotBefore != nil && now.Add(v.skew).Before(c.NotBefore.Time()),
		c.IssuedAt != nil && now.Add(v.skew).Before(c.IssuedAt.Time()):
		return errors.New("token is not valid yet")
	}
	return nil
}

// parseKeys returns the signing keys of a JWKS, and an error if it has none. It skips unknown key
// types and non-public keys, which would let any reader of the JWKS sign tokens.
func parseKeys(text []byte) (*jose.JSONWebKeySet, error) {
	var raw struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text, &raw); err != nil {
		return nil, errors.New("invalid JSON Web Key Set")
	}

	set := &jose.JSONWebKeySet{}
	for _, r := range raw.Keys {
		var k jose.JSONWebKey
		if k.UnmarshalJSON(normalizeJWK(r)) != nil {
			continue
		}

		isForSigning := k.Use == "" || k.Use == "sig"
		if k.IsPublic() && k.Valid() && isForSigning {
			set.Keys = append(set.Keys, k)
		}
	}
	if len(set.Keys) == 0 {
		return nil, errors.New("JSON Web Key Set contains no public signing key")
	}
	return set, nil
}

// toBase64URL converts any base64 variant to unpadded base64url.
var toBase64URL = strings.NewReplacer("+", "-", "/", "_", "=", "")

// normalizeJWK corrects deviations from RFC 7517 that Kafka tolerates. It removes the X.509 members,
// which token verification does not use. It returns nil if raw is not a JSON object.
func normalizeJWK(raw []byte) []byte {
	var members map[string]any
	if json.Unmarshal(raw, &members) != nil {
		return nil
	}

	maps.DeleteFunc(members, func(name string, _ any) bool { return strings.HasPrefix(name, "x5") })
	for _, name := range []string{"n", "e", "x", "y"} {
		if text, ok := members[name].(string); ok {
			members[name] = toBase64URL.Replace(text)
		}
	}

	normalized, _ := json.Marshal(members) // cannot fail for decoded values
	return normalized
}

// keysByID returns the keys with ID kid, or all keys if kid is blank.
func keysByID(set *jose.JSONWebKeySet, kid string) []jose.JSONWebKey {
	switch {
	case set == nil:
		return nil
	case strings.TrimSpace(kid) == "":
		return set.Keys
	}
	return set.Key(kid)
}
