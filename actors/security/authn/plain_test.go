package authn

import (
	"net/netip"
	"strings"
	"testing"
)

func withJAAS(text string) (*Security, error) {
	return New(Options{Listeners: []string{"SASL_PLAINTEXT"}, Settings: map[string]string{"sasl.enabled.mechanisms": "PLAIN", "sasl.jaas.config": text}})
}

// The users of a JAAS text are those that Kafka finds in it, on a listener and over HTTP.
func TestWhoIsAUserOfJAAS(t *testing.T) {
	s, err := withJAAS(`org.apache.kafka.common.security.plain.PlainLoginModule required
		user_alice="a//b/*c" /* user_fired="old" */ user_bob='b'
		// user_gone="old"
		note='user_quoted="old"' user_carol="old" user_carol="new" user_empty="";
		org.example.OtherModule optional user_other="old";`)
	if err == nil {
		err = s.openWeb(false)
	}
	if err != nil {
		t.Fatal(err)
	}
	for login, in := range map[string]bool{
		"alice:a//b/*c": true, "bob:b": true, "carol:new": true,
		"fired:old": false, "gone:old": false, "quoted:old": false, "carol:old": false, "other:old": false, "empty:": false,
	} {
		user, password, _ := strings.Cut(login, ":")
		if err := s.Listener("SASL_PLAINTEXT").tries(t, "192.0.2.1", user, password); (err == nil) != in {
			t.Errorf("%s by PLAIN: %v", login, err)
		}
		if _, err := s.Web().Password(t.Context(), netip.MustParseAddr("192.0.2.1"), user, password); (err == nil) != in {
			t.Errorf("%s over HTTP: %v", login, err)
		}
	}
}

// A text that Kafka would not start with is not guessed at, and not shown.
func TestJAASThatCannotBeRead(t *testing.T) {
	for _, text := range []string{
		`PlainLoginModule required user_alice="hunter2" // user_gone="old" user_bob="b";`,
		`/* PlainLoginModule */ OtherModule required user_alice="hunter2";`,
	} {
		if _, err := withJAAS(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
