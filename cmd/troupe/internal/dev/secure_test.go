package dev

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/authn"
)

// Generated credentials are reused, accepted by the broker, and readable only by their owner.
func TestCredentialsPersistedAndPrivate(t *testing.T) {
	dir := t.TempDir()
	s, err := LoadOrCreateCredentials(dir, SecurityOptions{TLS: true, SASL: true, ACLs: true})
	if err != nil {
		t.Fatal(err)
	}
	reloaded, err := LoadOrCreateCredentials(dir, SecurityOptions{TLS: true, SASL: true, ACLs: true})
	if err != nil || len(reloaded.users) != 2 || reloaded.users[1] != s.users[1] {
		t.Fatalf("%v, %v", reloaded, err)
	}
	settings := make(map[string]string)
	for _, set := range s.nodeSettings(9092) {
		name, value, _ := strings.Cut(set, "=")
		settings[name] = value
	}
	if settings["listeners"] != "SASL_SSL://127.0.0.1:9092" || settings["super.users"] != "User:admin" ||
		settings["peer.tls.certificate"] == "" {
		t.Errorf("settings allow unauthenticated access: %v", settings)
	}
	delete(settings, "peer.tls.certificate") // authn accepts only Kafka settings
	delete(settings, "peer.tls.ca")
	if _, err := authn.New(authn.Options{
		Listeners: []string{"SASL_SSL"}, Settings: settings,
	}); err != nil {
		t.Error(err)
	}
	help, err := s.WriteClientConfigs(9092)
	if err != nil || !strings.Contains(help, "127.0.0.1:9092") || strings.Contains(help, s.users[1].Password) {
		t.Errorf("%s, %v", help, err)
	}
	for _, name := range []string{javaFile, rdkafkaFile} {
		text, err := os.ReadFile(s.path(name))
		if err != nil || !strings.Contains(string(text), s.users[1].Password) {
			t.Errorf("%s: %v", name, err)
		}
		if info, err := os.Stat(s.path(name)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s does not have mode 0600: %v", name, err)
		}
	}
}

// Client configurations match the listener's security protocol.
func TestClientConfigMatchesSecurityOptions(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		options     SecurityOptions
		protocol    string
		has, hasNot []string
	}{
		{SecurityOptions{TLS: true}, "SSL", []string{"ssl.ca.location"}, []string{"sasl", "password"}},
		{SecurityOptions{SASL: true}, "SASL_PLAINTEXT", []string{"sasl.username"}, []string{"ssl", "TLS"}},
		{SecurityOptions{TLS: true, SASL: true}, "SASL_SSL", []string{"sasl.username", "ssl.ca.location"},
			[]string{"ACL"}},
	} {
		s, err := LoadOrCreateCredentials(dir, c.options)
		if err != nil {
			t.Fatal(err)
		}
		help, err := s.WriteClientConfigs(9092)
		file, readErr := os.ReadFile(s.path(rdkafkaFile))
		if err != nil || readErr != nil {
			t.Fatal(err, readErr)
		}
		settings := strings.Join(s.nodeSettings(9092), "\n")
		if !strings.Contains(settings, c.protocol+"://127.0.0.1:9092") || strings.Contains(settings, "authorizer") {
			t.Errorf("%+v: %s", c.options, settings)
		}
		text := string(file) + strings.ReplaceAll(help, dir, "")
		for _, one := range append(c.has, "security.protocol="+c.protocol+"\n") {
			if !strings.Contains(text, one) {
				t.Errorf("%+v: output does not contain %q:\n%s", c.options, one, text)
			}
		}
		for _, one := range c.hasNot {
			if strings.Contains(text, one) {
				t.Errorf("%+v: output unexpectedly contains %q:\n%s", c.options, one, text)
			}
		}
	}
}

// Without peer TLS, any local user could bypass the password through the peer ports.
func TestSASLAloneEnablesPeerTLS(t *testing.T) {
	c, err := LoadOrCreateCredentials(t.TempDir(), SecurityOptions{SASL: true})
	if err != nil {
		t.Fatal(err)
	}

	settings := c.nodeSettings(9092)

	if want := "peer.tls.certificate=" + c.path(peerFile); !slices.Contains(settings, want) {
		t.Errorf("got settings %q, want them to contain %q", settings, want)
	}
	if _, err := os.Stat(c.path(peerFile)); err != nil {
		t.Errorf("the peer certificate was not created: %v", err)
	}
}
