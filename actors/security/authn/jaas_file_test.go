package authn

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func withJAASFile(t *testing.T, text string) (*Security, error) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return New(Options{Listeners: []string{"A", "B", "C"}, Settings: map[string]string{
		"sasl.jaas.file": path, "sasl.enabled.mechanisms": "PLAIN",
		"listener.security.protocol.map":         "A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:SASL_PLAINTEXT",
		"listener.name.c.plain.sasl.jaas.config": `PlainLoginModule required user_C="};";`,
	}})
}

func TestJAASFilePrecedence(t *testing.T) {
	s, err := withJAASFile(t, `KafkaServer{PlainLoginModule required /* } */ user_A="};";};
		b.KafkaServer { PlainLoginModule required user_B="};"; };
		Client { org.apache.zookeeper.server.auth.DigestLoginModule required; };`)
	if err != nil {
		t.Fatal(err)
	}
	for name, l := range s.listeners {
		for user := range s.listeners {
			session := l.beginExchange(t, "PLAIN")
			_, err := session.Authenticate([]byte("\x00" + user + "\x00};"))
			if got := session.IsAuthenticated(); err != nil || got != (user == name) {
				t.Errorf("user %s on listener %s: got authenticated = %t, %v", user, name, got, err)
			}
		}
	}
}

func TestInvalidJAASFile(t *testing.T) {
	for _, text := range []string{
		`KafkaServer { PlainLoginModule required user_a="hunter2";`,
		`KafkaServer { PlainLoginModule required user_a="${hunter2}"; };`,
		`KafkaServer { Krb5LoginModule required; };`, `hunter2 {}; hunter2 {};`, `hunter2`,
	} {
		if _, err := withJAASFile(t, text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v", text, err)
		}
	}
}
