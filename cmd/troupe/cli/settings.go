package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/configprovider"
)

const defaultBrokers = "127.0.0.1:9092"

// settings holds connection settings, keyed by their librdkafka names.
type settings map[string]string

// setting describes a connection setting. alias is an alternative name, usually from rpk.
type setting struct{ name, alias, doc string }

var knownSettings = []setting{
	{"bootstrap.servers", "brokers", "comma-separated bootstrap servers (host:port)"},
	{"security.protocol", "", "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL; default: inferred from the other settings"},
	{"ssl.ca.location", "tls.ca", "PEM file with the CA certificates used to verify brokers; default: the system CAs"},
	{"ssl.certificate.location", "tls.cert", "PEM file with the client's certificate"},
	{"ssl.key.location", "tls.key", "PEM file with the client's private key"},
	{"enable.ssl.certificate.verification", "", "false disables broker certificate verification (for testing only)"},
	{"sasl.mechanism", "sasl.mechanisms", "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 (default) or OAUTHBEARER"},
	{"sasl.username", "user", "SASL user name"},
	{"sasl.password", "pass",
		"SASL password; prefer TROUPE_X_SASL_PASSWORD or a file, because other users can see command lines"},
	{"sasl.password.file", "", "file that contains the SASL password"},
	{"sasl.tokenauth", "", "true to use a delegation token ID and secret as the user name and password"},
	{"sasl.oauthbearer.token", "", "bearer token for OAUTHBEARER"},
	{"admin.url", "admin.hosts",
		"comma-separated admin API addresses (metrics.listen); default: bootstrap.servers with port + 2"},
	{"admin.token", "", "admin API bearer token; default: log in with the SASL password or client certificate"},
	{"schema.registry.url", "registry.hosts",
		"schema registry URL for consume, produce and registry, such as http://localhost:8081"},
	{"schema.registry.basic.auth.user.info", "basic.auth.user.info", "schema registry credentials, as name:password"},
	{"schema.registry.bearer.auth.token", "bearer.auth.token",
		"schema registry bearer token, as an alternative to basic authentication"},
	{"client.id", "", "client ID sent to brokers; default: troupe/VERSION"},
}

// secretSettings lists the settings whose values are always redacted.
var secretSettings = []string{
	"sasl.password", "sasl.oauthbearer.token", "schema.registry.basic.auth.user.info",
	"schema.registry.bearer.auth.token", "admin.token",
}

// pathSettings lists the settings whose values are file paths.
var pathSettings = []string{"ssl.ca.location", "ssl.certificate.location", "ssl.key.location", "sasl.password.file"}

// redactValue returns a setting's value with secrets removed. In an address it redacts everything
// before the last @ without parsing, because a password may make the URL invalid.
func redactValue(name, value string) string {
	if i := slices.IndexFunc(knownSettings, func(k setting) bool { return name == k.alias }); i >= 0 {
		name = knownSettings[i].name
	}
	if slices.Contains(secretSettings, name) {
		return "(secret)"
	}
	at := strings.LastIndex(value, "@")
	if at < 0 || !strings.HasSuffix(name, ".url") && name != "bootstrap.servers" && !strings.Contains(value, "://") {
		return value
	}
	return webScheme.FindString(value) + "(secret)" + value[at:]
}

var webScheme = regexp.MustCompile(`^(?i)https?://`)

// envVar returns the setting's environment variable name.
func (s setting) envVar() string {
	return "TROUPE_X_" + strings.ToUpper(strings.ReplaceAll(s.name, ".", "_"))
}

// add sets a value by setting name or alias.
func (s settings) add(name, value string) error {
	if configprovider.IsSetting(name) {
		s[name] = value
		return nil
	}
	i := slices.IndexFunc(knownSettings, func(k setting) bool {
		return name == k.name || name == k.alias && name != ""
	})
	if i < 0 {
		names := make([]string, len(knownSettings))
		for i, k := range knownSettings {
			names[i] = k.name
		}
		return fmt.Errorf("unknown connection setting %q; valid settings: %s", name, strings.Join(names, ", "))
	}
	s[knownSettings[i].name] = value
	return nil
}

// addPairs adds settings in the form name=value. Errors omit a malformed pair, which can contain a
// password.
func (s settings) addPairs(all []string) error {
	for i, pair := range all {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return fmt.Errorf("setting %d of %d is not name=value", i+1, len(all))
		}
		if err := s.add(strings.TrimSpace(name), value); err != nil {
			return err
		}
	}
	return nil
}

// resolveSettings merges flags, environment variables and the profile, in that order of precedence.
// It then resolves config provider placeholders.
func (t *Tool) resolveSettings() (settings, error) {
	s := settings{"bootstrap.servers": defaultBrokers}
	if err := s.applyProfile(cmp.Or(t.profile, os.Getenv("TROUPE_PROFILE"))); err != nil {
		return nil, err
	}
	s.override(environmentSettings())
	flags := settings{}
	if err := flags.addPairs(t.set); err != nil {
		return nil, fmt.Errorf("-X: %w", err)
	}
	if t.brokers != "" {
		flags["bootstrap.servers"] = t.brokers
	}
	s.override(flags)
	if err := configprovider.ResolveAll(s, os.Environ()); err != nil {
		return nil, fmt.Errorf("connection settings: %w", err)
	}
	return s, nil
}

func environmentSettings() settings {
	s := settings{}
	for _, k := range knownSettings {
		if v, ok := os.LookupEnv(k.envVar()); ok {
			s[k.name] = v
		}
	}
	for name, variable := range map[string]string{
		"bootstrap.servers": "TROUPE_BROKERS", "admin.url": "TROUPE_ADMIN_ADDRESS", "admin.token": "TROUPE_ADMIN_TOKEN",
	} {
		if v := os.Getenv(variable); v != "" {
			s[name] = v
		}
	}
	return s
}

// override applies a source with higher precedence. New bootstrap servers discard the inherited
// admin.url, which may belong to a different cluster.
func (s settings) override(source settings) {
	if servers := source["bootstrap.servers"]; servers != "" && servers != s["bootstrap.servers"] {
		delete(s, "admin.url")
	}
	if source["sasl.password.file"] != "" {
		delete(s, "sasl.password")
	}
	maps.Copy(s, source)
}

// password returns sasl.password or the content of sasl.password.file, or "" if neither is set.
func (s settings) password() (string, error) {
	if s["sasl.password"] != "" || s["sasl.password.file"] == "" {
		return s["sasl.password"], nil
	}
	text, err := os.ReadFile(s["sasl.password.file"])
	if err != nil {
		return "", fmt.Errorf("sasl.password.file: %w", err)
	}
	return strings.TrimRight(string(text), "\r\n"), nil
}

func (s settings) usesTLS() bool {
	protocol := strings.ToUpper(s["security.protocol"])
	return strings.HasSuffix(protocol, "SSL") ||
		protocol == "" && s["ssl.ca.location"]+s["ssl.certificate.location"] != ""
}

func (s settings) usesSASL() bool {
	protocol := strings.ToUpper(s["security.protocol"])
	return strings.HasPrefix(protocol, "SASL") || protocol == "" && s["sasl.username"]+s["sasl.oauthbearer.token"] != ""
}

// splitAddresses splits a comma-separated list and omits empty items.
func splitAddresses(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// clientOptions converts the settings to franz-go client options.
func (s settings) clientOptions(version string) ([]kgo.Opt, error) {
	seeds := splitAddresses(s["bootstrap.servers"])
	opts := []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.ClientID(cmp.Or(s["client.id"], "troupe/"+version)),
		kgo.MetadataMinAge(100 * time.Millisecond), // detect leader changes quickly
	}
	protocol := strings.ToUpper(s["security.protocol"])
	if protocol != "" && !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
		return nil, fmt.Errorf("security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, got %q", protocol)
	}
	if s.usesTLS() {
		c, err := s.tlsConfig()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.DialTLSConfig(c))
	}
	if s.usesSASL() {
		m, err := s.saslMechanism()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(m))
	}
	return opts, nil
}

func (s settings) tlsConfig() (*tls.Config, error) {
	c := &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: s["enable.ssl.certificate.verification"] == "false",
	}
	if file := s["ssl.ca.location"]; file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("ssl.ca.location: %w", err)
		}
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("ssl.ca.location: %s contains no PEM certificate", file)
		}
	}
	if s["ssl.certificate.location"] != "" {
		cert, err := tls.LoadX509KeyPair(s["ssl.certificate.location"],
			cmp.Or(s["ssl.key.location"], s["ssl.certificate.location"]))
		if err != nil {
			return nil, fmt.Errorf("ssl.certificate.location, ssl.key.location: %w", err)
		}
		c.Certificates = []tls.Certificate{cert}
	}
	return c, nil
}

func (s settings) saslMechanism() (sasl.Mechanism, error) {
	user := s["sasl.username"]
	mechanism := strings.ToUpper(cmp.Or(s["sasl.mechanism"], "SCRAM-SHA-512"))
	if token := s["sasl.oauthbearer.token"]; token != "" {
		return oauth.Auth{Token: token}.AsMechanism(), nil
	}
	if user == "" {
		return nil, errors.New("sasl.username is required: pass -X sasl.username=NAME and set TROUPE_X_SASL_PASSWORD")
	}
	token := strings.EqualFold(s["sasl.tokenauth"], "true")
	if token && mechanism == "PLAIN" {
		return nil, errors.New("sasl.tokenauth: delegation tokens require SCRAM-SHA-256 or SCRAM-SHA-512")
	}
	pass, err := s.password()
	if err != nil {
		return nil, err
	}
	if pass == "" {
		return nil, fmt.Errorf("no password for user %q: set TROUPE_X_SASL_PASSWORD or sasl.password.file", user)
	}
	switch mechanism {
	case "PLAIN":
		return plain.Auth{User: user, Pass: pass}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: pass, IsToken: token}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: pass, IsToken: token}.AsSha512Mechanism(), nil
	}
	return nil, fmt.Errorf("sasl.mechanism must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER, got %q",
		mechanism)
}
