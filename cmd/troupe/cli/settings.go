package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/configprovider"
	"github.com/troupe-mq/troupe/protocol/textfile"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const defaultBrokers = "127.0.0.1:9092"

// settings holds connection settings, keyed by their librdkafka names.
type settings map[string]string

// setting describes a connection setting. alias is an alternative name, usually from rpk.
type setting struct{ name, alias, doc string }

var knownSettings = []setting{
	{"bootstrap.servers", "brokers", "comma-separated bootstrap servers (host:port)"},
	{"security.protocol", "", "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL; default: inferred from the other settings"},
	{"ssl.ca.location", "tls.ca", "PEM, PKCS12 or JKS file with the CAs that verify brokers; default: the system CAs"},
	{"ssl.certificate.location", "tls.cert", "PEM file with the client's certificate, or a PKCS12 or JKS keystore"},
	{"ssl.key.location", "tls.key", "PEM file with the client's private key"},
	{"ssl.key.password", "", "password of an encrypted private key (PKCS#8 or JKS)"},
	{"ssl.keystore.password", "", "password of a PKCS12 or JKS file in ssl.certificate.location"},
	{"ssl.truststore.password", "", "password of a PKCS12 or JKS file in ssl.ca.location"},
	{"enable.ssl.certificate.verification", "", "false disables broker certificate verification (for testing only)"},
	{"sasl.mechanism", "sasl.mechanisms", "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 (default), OAUTHBEARER or AWS_MSK_IAM"},
	{"sasl.username", "user", "SASL user name, or access key ID; default for AWS_MSK_IAM: the AWS credential chain"},
	{"sasl.password", "pass",
		"SASL password; prefer TROUPE_X_SASL_PASSWORD or a file, because other users can see command lines"},
	{"sasl.password.file", "", "file that contains the SASL password"},
	{"sasl.tokenauth", "", "true to use a delegation token ID and secret as the user name and password"},
	{"sasl.oauthbearer.token", "", "bearer token for OAUTHBEARER"},
	{"sasl.oauthbearer.token.endpoint.url", "", "OAuth endpoint that issues and renews tokens for client credentials"},
	{"sasl.oauthbearer.client.id", "sasl.oauthbearer.client.credentials.client.id", "OAuth client ID"},
	{"sasl.oauthbearer.client.secret", "sasl.oauthbearer.client.credentials.client.secret", "OAuth client secret"},
	{"sasl.oauthbearer.client.secret.file", "", "file that contains the OAuth client secret"},
	{"sasl.oauthbearer.scope", "", "space-separated OAuth scopes to request"},
	{"sasl.oauthbearer.extensions", "", "comma-separated SASL extensions for OAUTHBEARER, as name=value"},
	{"admin.url", "admin.hosts",
		"comma-separated admin API addresses (http.listen); default: bootstrap.servers with port + 2"},
	{"admin.token", "", "admin API bearer token; default: log in with the SASL password or client certificate"},
	{"schema.registry.url", "registry.hosts",
		"schema registry URL for consume, produce and registry; default: the cluster's built-in registry"},
	{"schema.registry.basic.auth.user.info", "basic.auth.user.info", "schema registry credentials, as name:password"},
	{"schema.registry.bearer.auth.token", "bearer.auth.token",
		"schema registry bearer token, as an alternative to basic authentication"},
	{"client.id", "", "client ID sent to brokers; default: troupe/VERSION"},
}

// secretSettings lists the settings whose values are always redacted.
var secretSettings = []string{
	"sasl.password", "sasl.oauthbearer.token", "schema.registry.basic.auth.user.info",
	"schema.registry.bearer.auth.token", "admin.token", "ssl.key.password", "sasl.oauthbearer.client.secret",
	"ssl.keystore.password", "ssl.truststore.password",
}

// pathSettings lists the settings whose values are file paths.
var pathSettings = []string{
	"ssl.ca.location", "ssl.certificate.location", "ssl.key.location", "sasl.password.file",
	"sasl.oauthbearer.client.secret.file",
}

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
	isAddress := strings.HasSuffix(name, ".url") || name == "bootstrap.servers" || strings.Contains(value, "://")
	if at < 0 || !isAddress {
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
		return name == k.name || (name == k.alias && name != "")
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

// resolveSettings returns configuredSettings with the default bootstrap server.
func (t *Tool) resolveSettings() (settings, error) {
	s, err := t.configuredSettings()
	if _, configured := s["bootstrap.servers"]; err == nil && !configured {
		s["bootstrap.servers"] = defaultBrokers
	}
	return s, err
}

// configuredSettings merges flags, environment variables and the profile, in that order of
// precedence. It then resolves config provider placeholders.
func (t *Tool) configuredSettings() (settings, error) {
	if t.resolved != nil {
		return maps.Clone(t.resolved), nil
	}

	s := settings{}
	profile := cmp.Or(t.profile, os.Getenv("TROUPE_PROFILE"))
	if err := s.applyProfile(profile); err != nil {
		return nil, err
	}

	flags := settings{}
	if err := flags.addPairs(t.set); err != nil {
		return nil, fmt.Errorf("-X: %w", err)
	}
	if t.brokers != "" {
		flags["bootstrap.servers"] = t.brokers
	}

	variables := environmentSettings()
	if err := checkProfileAddresses(profile, s, variables, flags); err != nil {
		return nil, err
	}
	s.override(variables)
	s.override(flags)

	if err := configprovider.ResolveAll(s, os.Environ()); err != nil {
		return nil, fmt.Errorf("connection settings: %w", err)
	}
	return s, nil
}

// addressSettings lists the settings that select a cluster.
var addressSettings = []string{"bootstrap.servers", "admin.url", "schema.registry.url"}

// checkProfileAddresses returns an error if a variable would redirect a command from the cluster of
// the profile that --profile or TROUPE_PROFILE names. Ignoring the variable would still send the
// environment's credentials to that cluster.
func checkProfileAddresses(profileName string, profile, variables, flags settings) error {
	sorted := func(list string) []string { return slices.Sorted(slices.Values(splitAddresses(list))) }

	for _, name := range addressSettings {
		// The bootstrap servers also determine the addresses that are not set.
		selects := func(s settings) bool { return s[name] != "" || s["bootstrap.servers"] != "" }
		profileSelects := profileName != "" && selects(profile) && !selects(flags)

		value, isSet := variables[name]
		if !profileSelects || !isSet || slices.Equal(sorted(value), sorted(profile[name])) {
			continue
		}

		variable := shortVariables[name]
		if os.Getenv(variable) == "" {
			variable = setting{name: name}.envVar()
		}
		return fmt.Errorf("%s=%s contradicts the profile %s, whose %s is %s: unset the variable, or name no profile",
			variable, redactValue(name, value), profileName, name, cmp.Or(redactValue(name, profile[name]), "not set"))
	}
	return nil
}

// shortVariables maps settings to variables that take precedence over those with the prefix
// TROUPE_X_.
var shortVariables = map[string]string{
	"bootstrap.servers": "TROUPE_BROKERS", "admin.url": "TROUPE_ADMIN_ADDRESS", "admin.token": "TROUPE_ADMIN_TOKEN",
}

func environmentSettings() settings {
	s := settings{}
	for _, k := range knownSettings {
		if v, ok := os.LookupEnv(k.envVar()); ok {
			s[k.name] = v
		}
	}

	for name, variable := range shortVariables {
		if v := os.Getenv(variable); v != "" {
			s[name] = v
		}
	}
	return s
}

// override applies settings with higher precedence. New bootstrap servers discard the inherited
// admin.url, which may belong to a different cluster.
func (s settings) override(other settings) {
	inherited := cmp.Or(s["bootstrap.servers"], defaultBrokers)
	if servers := other["bootstrap.servers"]; servers != "" && servers != inherited {
		delete(s, "admin.url")
	}

	// The function secret prefers a value to a file, so an inherited value would hide the
	// overriding file.
	for _, name := range []string{"sasl.password", "sasl.oauthbearer.client.secret"} {
		if other[name+".file"] != "" {
			delete(s, name)
		}
	}

	maps.Copy(s, other)
}

// secret returns the named setting or the content of the file in NAME.file, or "" if neither is set.
func (s settings) secret(name string) (string, error) {
	if s[name] != "" || s[name+".file"] == "" {
		return s[name], nil
	}

	text, err := textfile.ReadFile(s[name+".file"])
	if err != nil {
		return "", fmt.Errorf("%s.file: %w", name, err)
	}
	return textfile.Secret(text), nil
}

// mechanism returns the SASL mechanism in uppercase.
func (s settings) mechanism() string {
	if s["sasl.oauthbearer.token"]+s["sasl.oauthbearer.token.endpoint.url"] != "" {
		return "OAUTHBEARER"
	}
	return strings.ToUpper(cmp.Or(s["sasl.mechanism"], "SCRAM-SHA-512"))
}

func (s settings) usesTLS() bool {
	if protocol := strings.ToUpper(s["security.protocol"]); protocol != "" {
		return strings.HasSuffix(protocol, "SSL")
	}

	hasCertificates := s["ssl.ca.location"] != "" || s["ssl.certificate.location"] != ""
	return hasCertificates || s.mechanism() == "AWS_MSK_IAM"
}

func (s settings) usesSASL() bool {
	if protocol := strings.ToUpper(s["security.protocol"]); protocol != "" {
		return strings.HasPrefix(protocol, "SASL")
	}
	return s["sasl.username"] != "" || s.mechanism() == "OAUTHBEARER" || s.mechanism() == "AWS_MSK_IAM"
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

	dialer := &net.Dialer{Timeout: ConnectTimeout}
	dial := dialer.DialContext
	if s.usesTLS() {
		c, err := s.tlsConfig()
		if err != nil {
			return nil, err
		}
		dial = (&tls.Dialer{NetDialer: dialer, Config: c}).DialContext
	}
	opts = append(opts, kgo.Dialer(failDialIfClosed(adminclient.Paced(dial))))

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
		pem, err := s.authorities()
		if err != nil {
			return nil, fmt.Errorf("ssl.ca.location: %w", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("ssl.ca.location: %s contains no PEM certificate", file)
		}
	}

	if s["ssl.certificate.location"] != "" {
		certificate, key, err := s.clientKeyPair()
		if err != nil {
			return nil, err
		}
		cert, err := tls.X509KeyPair(certificate, key)
		if err != nil {
			return nil, fmt.Errorf("ssl.certificate.location, ssl.key.location: %w", err)
		}
		c.Certificates = []tls.Certificate{cert}
	}
	return c, nil
}

// authorities returns the certificates in ssl.ca.location as PEM.
func (s settings) authorities() ([]byte, error) {
	file, err := certs.ReadFile(s["ssl.ca.location"])
	if err != nil {
		return nil, err
	}
	if !certs.IsBinaryStore(file) {
		return file, certs.CheckNoCRL(file)
	}

	file, _, err = certs.Store{Password: s["ssl.truststore.password"]}.ToPEM(file, true)
	return file, err
}

// clientKeyPair returns the client's certificate and its unencrypted key as PEM.
func (s settings) clientKeyPair() (certificate, key []byte, err error) {
	if certificate, err = certs.ReadFile(s["ssl.certificate.location"]); err != nil {
		return nil, nil, fmt.Errorf("ssl.certificate.location: %w", err)
	}

	if certs.IsBinaryStore(certificate) {
		store := certs.Store{Password: s["ssl.keystore.password"], KeyPassword: s["ssl.key.password"]}
		if certificate, key, err = store.ToPEM(certificate, false); err != nil {
			return nil, nil, fmt.Errorf("ssl.certificate.location: %w", err)
		}
		return certificate, key, nil
	}

	if key, err = certs.ReadFile(cmp.Or(s["ssl.key.location"], s["ssl.certificate.location"])); err == nil {
		key, err = certs.DecryptKey(key, s["ssl.key.password"])
	}
	if err != nil {
		return nil, nil, fmt.Errorf("ssl.key.location: %w", err)
	}
	return certificate, key, nil
}

// credentials returns the SASL settings, and the TLS settings on which mechanisms depend.
func (s settings) credentials() (m metadata.MirrorSource, err error) {
	m.TLS = s.usesTLS()
	if s["ssl.ca.location"] != "" {
		ca, err := s.authorities()
		if err != nil {
			return m, fmt.Errorf("ssl.ca.location: %w", err)
		}
		m.CA = string(ca)
	}

	if !s.usesSASL() {
		return m, nil
	}

	m.Mechanism = s.mechanism()
	switch {
	case s["sasl.oauthbearer.token"] != "":
		m.Password = s["sasl.oauthbearer.token"]
		m.Extensions = s["sasl.oauthbearer.extensions"]
	case m.Mechanism == "OAUTHBEARER":
		m.TokenURL = s["sasl.oauthbearer.token.endpoint.url"]
		m.User = s["sasl.oauthbearer.client.id"]
		m.Scope = s["sasl.oauthbearer.scope"]
		m.Extensions = s["sasl.oauthbearer.extensions"]
		m.Password, err = s.secret("sasl.oauthbearer.client.secret")
	default:
		m.User = s["sasl.username"]
		m.TokenAuth = strings.EqualFold(s["sasl.tokenauth"], "true")
		m.Password, err = s.secret("sasl.password")
	}
	return m, err
}

func (s settings) saslMechanism() (sasl.Mechanism, error) {
	m, err := s.credentials()
	switch {
	case err != nil:
		return nil, err
	case m.Mechanism == "OAUTHBEARER" || m.Mechanism == "AWS_MSK_IAM":
		// These mechanisms can work without a user name and password.
	case m.User == "":
		return nil, errors.New("sasl.username is required: pass -X sasl.username=NAME and set TROUPE_X_SASL_PASSWORD")
	case m.TokenAuth && m.Mechanism == "PLAIN":
		return nil, errors.New("sasl.tokenauth: delegation tokens require SCRAM-SHA-256 or SCRAM-SHA-512")
	case m.Password == "":
		return nil, fmt.Errorf("no password for user %q: set TROUPE_X_SASL_PASSWORD or sasl.password.file", m.User)
	}
	return source.Mechanism(m, source.Permissions{Unrestricted: true})
}
