package dev

import (
	"os"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/authn"
)

// What is made is found again, is what a broker takes, and is shown to nobody.
func TestSecure(t *testing.T) {
	dir := t.TempDir()
	s, err := NewSecure(dir, Asks{TLS: true, SASL: true, ACLs: true})
	if err != nil {
		t.Fatal(err)
	}
	again, err := NewSecure(dir, Asks{TLS: true, SASL: true, ACLs: true})
	if err != nil || len(again.users) != 2 || again.users[1] != s.users[1] {
		t.Fatalf("%v, %v", again, err)
	}
	settings := make(map[string]string)
	for _, set := range s.settings(9092) {
		name, value, _ := strings.Cut(set, "=")
		settings[name] = value
	}
	if _, err := authn.New(authn.Options{Listeners: []string{"PLAINTEXT", "SASL_SSL"}, Settings: settings}); err != nil {
		t.Error(err)
	}
	says, err := s.Clients(9092)
	if err != nil || !strings.Contains(says, "127.0.0.1:9096") || strings.Contains(says, s.users[1].Password) {
		t.Errorf("%s, %v", says, err)
	}
	for _, name := range []string{javaFile, rdkafkaFile} {
		text, err := os.ReadFile(s.at(name))
		if err != nil || !strings.Contains(string(text), s.users[1].Password) {
			t.Errorf("%s: %v", name, err)
		}
		if info, err := os.Stat(s.at(name)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s can be read by others: %v", name, err)
		}
	}
}

// What a listener asks for is what clients are configured for.
func TestAsks(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		asks        Asks
		protocol    string
		has, hasNot []string
	}{
		{Asks{TLS: true}, "SSL", []string{"ssl.ca.location"}, []string{"sasl", "password"}},
		{Asks{SASL: true}, "SASL_PLAINTEXT", []string{"sasl.username"}, []string{"ssl", "TLS"}},
		{Asks{TLS: true, SASL: true}, "SASL_SSL", []string{"sasl.username", "ssl.ca.location"}, []string{"ACL"}},
	} {
		s, err := NewSecure(dir, c.asks)
		if err != nil {
			t.Fatal(err)
		}
		says, err := s.Clients(9092)
		file, unread := os.ReadFile(s.at(rdkafkaFile))
		if err != nil || unread != nil {
			t.Fatal(err, unread)
		}
		settings := strings.Join(s.settings(9092), "\n")
		if !strings.Contains(settings, c.protocol+"://127.0.0.1:9096") || strings.Contains(settings, "authorizer") {
			t.Errorf("%+v: %s", c.asks, settings)
		}
		text := string(file) + strings.ReplaceAll(says, dir, "")
		for _, one := range append(c.has, "security.protocol="+c.protocol+"\n") {
			if !strings.Contains(text, one) {
				t.Errorf("%+v: %q is not in\n%s", c.asks, one, text)
			}
		}
		for _, one := range c.hasNot {
			if strings.Contains(text, one) {
				t.Errorf("%+v: %q is in\n%s", c.asks, one, text)
			}
		}
	}
}
