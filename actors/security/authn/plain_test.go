package authn

import (
	"net/netip"
	"strings"
	"testing"
)

func withJAAS(text string) (*Security, error) {
	return New(Options{
		Listeners: []string{"SASL_PLAINTEXT"},
		Settings:  map[string]string{"sasl.enabled.mechanisms": "PLAIN", "sasl.jaas.config": text},
	})
}

// SASL and HTTP accept exactly the users that Kafka parses from the JAAS text.
func TestJAASUsers(t *testing.T) {
	s, err := withJAAS(`org.apache.kafka.common.security.plain.PlainLoginModule required
		user_alice="a//b/*c" /* user_fired="old" */ user_bob='b'
		// user_gone="old"
		note='user_quoted="old"' user_carol="old" user_carol="new" user_empty="";
		ScramLoginModule optional user_other="old";`)
	if err == nil {
		err = s.configureWeb(false)
	}
	if err != nil {
		t.Fatal(err)
	}
	for login, wantOK := range map[string]bool{
		"alice:a//b/*c": true, "bob:b": true, "carol:new": true,
		"fired:old": false, "gone:old": false, "quoted:old": false, "carol:old": false, "other:old": false,
		"empty:": false,
	} {
		user, password, _ := strings.Cut(login, ":")
		if err := s.Listener("SASL_PLAINTEXT").tryPlainLogin(t, "192.0.2.1", user, password); (err == nil) != wantOK {
			t.Errorf("%s by PLAIN: %v", login, err)
		}
		if _, err := s.Web().AuthenticatePassword(t.Context(), netip.MustParseAddr("192.0.2.1"), user,
			password); (err == nil) != wantOK {
			t.Errorf("%s over HTTP: %v", login, err)
		}
	}
}

// Malformed or unsupported JAAS text is an error, and the error omits the text.
func TestJAASInvalidConfigRejected(t *testing.T) {
	for _, text := range []string{
		`PlainLoginModule required user_alice="hunter2" // user_gone="old" user_bob="b";`,
		`org.example.LdapPlainLoginModule required user_alice="hunter2";`,
		`PlainLoginModule required user_alice="hunter2"; org.example.OtpModule required;`,
		`PlainLoginModule required; OAuthBearerLoginModule required unsecuredValidatorRequiredScope="hunter2";`,
		`PlainLoginModule required; OAuthBearerLoginModule required ssl.keystore.password="hunter2";`,
		`PlainLoginModule required; OAuthBearerLoginModule required hunter2="x";`,
		`/* PlainLoginModule */ OtherModule required user_alice="hunter2";`,
	} {
		if _, err := withJAAS(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
