package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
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
)

const defaultBrokers = "127.0.0.1:9092"

// settings are how a cluster is reached, by the names of librdkafka.
type settings map[string]string

// setting is one of them. Aliases are the names that rpk has.
type setting struct{ name, alias, doc string }

var known = []setting{
	{"bootstrap.servers", "brokers", "host:port of any brokers, with commas"},
	{"security.protocol", "", "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL; what else is set says it as well"},
	{"ssl.ca.location", "tls.ca", "PEM file with the authorities that sign brokers' certificates; default: the system's"},
	{"ssl.certificate.location", "tls.cert", "PEM file with the client's certificate"},
	{"ssl.key.location", "tls.key", "PEM file with its key"},
	{"enable.ssl.certificate.verification", "", "false trusts any broker: for tests only"},
	{"sasl.mechanism", "sasl.mechanisms", "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 (default) or OAUTHBEARER"},
	{"sasl.username", "user", ""},
	{"sasl.password", "pass", "better in TROUPE_X_SASL_PASSWORD or a profile than in a command line, which others see"},
	{"sasl.tokenauth", "", "true: the user is the id of a delegation token, and the password its secret"},
	{"sasl.oauthbearer.token", "", "a token for OAUTHBEARER"},
	{"schema.registry.url", "registry.hosts", "URL of the registry where schemas are kept, for consume, produce and registry, such as http://localhost:8081"},
	{"schema.registry.basic.auth.user.info", "basic.auth.user.info", "name:password for it"},
	{"schema.registry.bearer.auth.token", "bearer.auth.token", "a token for it, instead"},
	{"client.id", "", "what brokers call this client; default: troupe/VERSION"},
}

// secrets are never shown.
var secrets = []string{"sasl.password", "sasl.oauthbearer.token", "schema.registry.basic.auth.user.info", "schema.registry.bearer.auth.token"}

// shown is a setting's value for whoever looks. Of an address all before its last @ is a secret: a
// password may be what keeps it from being a URL.
func shown(name, value string) string {
	if i := slices.IndexFunc(known, func(k setting) bool { return name == k.alias }); i >= 0 {
		name = known[i].name
	}
	if slices.Contains(secrets, name) {
		return "(secret)"
	}
	at := strings.LastIndex(value, "@")
	if at < 0 || name != "schema.registry.url" && name != "bootstrap.servers" && !strings.Contains(value, "://") {
		return value
	}
	return webScheme.FindString(value) + "(secret)" + value[at:]
}

var webScheme = regexp.MustCompile(`^(?i)https?://`)

// variable is the environment's name of a setting.
func (s setting) variable() string {
	return "TROUPE_X_" + strings.ToUpper(strings.ReplaceAll(s.name, ".", "_"))
}

// add takes a setting by any of its names.
func (s settings) add(name, value string) error {
	i := slices.IndexFunc(known, func(k setting) bool { return name == k.name || name == k.alias && name != "" })
	if i < 0 {
		names := make([]string, len(known))
		for i, k := range known {
			names[i] = k.name
		}
		return fmt.Errorf("%q is no setting of a connection: they are %s", name, strings.Join(names, ", "))
	}
	s[known[i].name] = value
	return nil
}

// pairs takes settings written as name=value.
func (s settings) pairs(all []string) error {
	for _, pair := range all {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return fmt.Errorf("%q is not name=value", pair)
		}
		if err := s.add(strings.TrimSpace(name), value); err != nil {
			return err
		}
	}
	return nil
}

// settings are what counts: a flag before a variable, a variable before the profile.
func (t *Tool) settings() (settings, error) {
	s := settings{"bootstrap.servers": defaultBrokers}
	if err := s.profile(cmp.Or(t.profile, os.Getenv("TROUPE_PROFILE"))); err != nil {
		return nil, err
	}
	for _, k := range known {
		if v, ok := os.LookupEnv(k.variable()); ok {
			s[k.name] = v
		}
	}
	if v := os.Getenv("TROUPE_BROKERS"); v != "" {
		s["bootstrap.servers"] = v
	}
	if err := s.pairs(t.set); err != nil {
		return nil, fmt.Errorf("-X: %w", err)
	}
	if t.brokers != "" {
		s["bootstrap.servers"] = t.brokers
	}
	return s, nil
}

// options are what a client is made with.
func (s settings) options(version string) ([]kgo.Opt, error) {
	var seeds []string
	for _, b := range strings.Split(s["bootstrap.servers"], ",") {
		if b = strings.TrimSpace(b); b != "" {
			seeds = append(seeds, b)
		}
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.ClientID(cmp.Or(s["client.id"], "troupe/"+version)),
		kgo.MetadataMinAge(100 * time.Millisecond), // who leads is asked anew
	}
	protocol := strings.ToUpper(s["security.protocol"])
	if protocol != "" && !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
		return nil, fmt.Errorf("security.protocol is PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, not %q", protocol)
	}
	if strings.HasSuffix(protocol, "SSL") || protocol == "" && (s["ssl.ca.location"] != "" || s["ssl.certificate.location"] != "") {
		c, err := s.tls()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.DialTLSConfig(c))
	}
	if strings.HasPrefix(protocol, "SASL") || protocol == "" && s["sasl.username"]+s["sasl.oauthbearer.token"] != "" {
		m, err := s.sasl()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(m))
	}
	return opts, nil
}

func (s settings) tls() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: s["enable.ssl.certificate.verification"] == "false"}
	if file := s["ssl.ca.location"]; file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("ssl.ca.location: %w", err)
		}
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("ssl.ca.location: %s holds no certificate in PEM", file)
		}
	}
	if s["ssl.certificate.location"] != "" {
		own, err := tls.LoadX509KeyPair(s["ssl.certificate.location"], cmp.Or(s["ssl.key.location"], s["ssl.certificate.location"]))
		if err != nil {
			return nil, fmt.Errorf("ssl.certificate.location, ssl.key.location: %w", err)
		}
		c.Certificates = []tls.Certificate{own}
	}
	return c, nil
}

func (s settings) sasl() (sasl.Mechanism, error) {
	user, pass := s["sasl.username"], s["sasl.password"]
	mechanism := strings.ToUpper(cmp.Or(s["sasl.mechanism"], "SCRAM-SHA-512"))
	if token := s["sasl.oauthbearer.token"]; token != "" {
		return oauth.Auth{Token: token}.AsMechanism(), nil
	}
	if user == "" {
		return nil, errors.New("sasl.username is needed: -X sasl.username=NAME, and the password in TROUPE_X_SASL_PASSWORD")
	}
	token := strings.EqualFold(s["sasl.tokenauth"], "true")
	if token && mechanism == "PLAIN" {
		return nil, errors.New("sasl.tokenauth: delegation tokens log in by SCRAM-SHA-256 or SCRAM-SHA-512")
	}
	switch mechanism {
	case "PLAIN":
		return plain.Auth{User: user, Pass: pass}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: pass, IsToken: token}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: pass, IsToken: token}.AsSha512Mechanism(), nil
	}
	return nil, fmt.Errorf("sasl.mechanism is PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER, not %q", mechanism)
}
