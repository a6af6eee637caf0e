package authn

import (
	"crypto/ecdsa"
	"crypto/tls"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

func TestMechanismPrefixTakesPrecedence(t *testing.T) {
	const listener, oauth = "listener.name.sasl_plaintext.", "listener.name.sasl_plaintext.oauthbearer."
	now, i, key := time.Unix(1_800_000_000, 0), newIssuer(t), newKey(t)
	i.publish(map[string]*ecdsa.PrivateKey{"a": key})
	s, err := New(Options{
		Listeners: []string{"SASL_PLAINTEXT"},
		Now:       func() time.Time { return now },
		Settings: map[string]string{
			"sasl.enabled.mechanisms":                           "OAUTHBEARER,PLAIN",
			"sasl.oauthbearer.jwks.endpoint.url":                i.URL,
			"sasl.oauthbearer.expected.issuer":                  "idp",
			"sasl.oauthbearer.expected.audience":                "broker",
			listener + "sasl.oauthbearer.expected.audience":     "listener",
			oauth + "sasl.oauthbearer.expected.audience":        "mechanism",
			oauth + "sasl.oauthbearer.sub.claim.name":           "email",
			oauth + "sasl.oauthbearer.clock.skew.seconds":       "200",
			oauth + "sasl.oauthbearer.jwks.endpoint.refresh.ms": "60000",
			listener + "sasl.server.max.receive.size":           "4096",
			listener + "connections.max.reauth.ms":              "1000",
			listener + "plain.connections.max.reauth.ms":        "60000",
			listener + "plain.sasl.jaas.config":                 `PlainLoginModule required user_alice="secret";`,
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	l := s.Listener("SASL_PLAINTEXT")
	for audience, want := range map[string]bool{"broker": false, "listener": false, "mechanism": true} {
		token := sign(t, jose.ES256, key, "a", map[string]any{
			"iss": "idp", "sub": "1", "email": "bob", "aud": audience, "nbf": now.Unix() + 100, "exp": now.Unix() + 600,
		})
		session := l.beginExchange(t, sasl.NameOAuthBearer)
		r, _ := session.Authenticate([]byte("n,,\x01auth=Bearer " + token + "\x01\x01"))
		if session.IsAuthenticated() != want ||
			want && (session.Principal().Name != "bob" || r.Lifetime != time.Second) {
			t.Errorf("audience %s: got principal %s with lifetime %s", audience, session.Principal(), r.Lifetime)
		}
	}
	r, _ := l.beginExchange(t, sasl.NamePlain).Authenticate([]byte("\x00alice\x00secret"))
	if r.Lifetime != time.Minute {
		t.Errorf("PLAIN: got %+v, want a lifetime of one minute", r)
	}
	if l.MaxBytes != 4096 || s.keySets[0].refreshInterval != time.Minute {
		t.Errorf("got size limit %d and refresh interval %s", l.MaxBytes, s.keySets[0].refreshInterval)
	}
}

func TestTLSSettingsPerListener(t *testing.T) {
	a, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	certificate, key := a.PEM()
	var log strings.Builder
	s, err := New(Options{
		Listeners: []string{"SSL", "SASL_SSL", "BOTH"},
		Logger:    slog.New(slog.NewTextHandler(&log, nil)),
		Settings: map[string]string{
			"listener.security.protocol.map":     "BOTH:SASL_SSL",
			"ssl.keystore.key":                   string(key),
			"ssl.keystore.certificate.chain":     string(certificate),
			"ssl.truststore.certificates":        string(certificate),
			"ssl.enabled.protocols":              "TLSv1.3",
			"ssl.principal.mapping.rules":        "RULE:CN=(.*)/$1/U",
			"ssl.client.auth":                    "required",
			"listener.name.both.ssl.client.auth": "required",
			"listener.name.typo.ssl.client.auth": "required",
			"sasl.jaas.config":                   `ScramLoginModule required username="admin";`,
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]tls.ClientAuthType{
		"SSL": tls.RequireAndVerifyClientCert, "SASL_SSL": tls.NoClientCert, "BOTH": tls.RequireAndVerifyClientCert,
	} {
		c, _ := s.Listener(name).TLS.GetConfigForClient(nil)
		if c.ClientAuth != want || c.MinVersion != tls.VersionTLS13 {
			t.Errorf("%s: got %s and version %x, want %s and TLS 1.3", name, c.ClientAuth, c.MinVersion, want)
		}
	}
	if user, err := s.Listener("SSL").rules.apply("CN=bob"); user != "BOB" {
		t.Errorf("got user %q (%v), want BOB", user, err)
	}
	for _, want := range []string{"listener.name.sasl_ssl.ssl.client.auth", "listener.name.typo", "username"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("no warning about %s in:\n%s", want, &log)
		}
	}
}

func TestParseKeysToleratesNonstandardMembers(t *testing.T) {
	for members, want := range map[string]bool{
		`"n":"+/8="`:                  true,
		`"n":"-_8","x5t#S256":"AAAA"`: true,
		`"n":"-_8","x5c":["AAAA"]`:    true,
		`"n":"-_8","d":"AQ"`:          false, // a published private key
		`"n":"?"`:                     false,
	} {
		_, err := parseKeys([]byte(`{"keys":[null,1,{"kty":"RSA","e":"AQAB",` + members + `}]}`))
		if (err == nil) != want {
			t.Errorf("%s: got error %v, want accepted = %t", members, err, want)
		}
	}
}
