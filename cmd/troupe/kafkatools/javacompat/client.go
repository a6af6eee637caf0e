package javacompat

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/configprovider"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/javaprops"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/jaas"
	"github.com/troupe-mq/troupe/protocol/textfile"
)

// Client holds the connection flags common to all scripts.
type Client struct {
	Version          string // Troupe version
	Servers          string
	File             string   // path of the client properties file
	property         []string // name=value overrides for File
	LegacyProperties []string // overrides given through pre-4.2 flag names

	// StartupWait limits the time for which Connect retries while no broker is reachable. Topic
	// creation steps depend on it when they start together with the broker.
	StartupWait time.Duration

	flags *pflag.FlagSet
}

// AddFlags registers the common connection flags.
func (c *Client) AddFlags(f *pflag.FlagSet) {
	c.flags = f
	f.StringVar(&c.Servers,
		"bootstrap-server", "", "comma-separated broker host:port addresses (default: the bootstrap.servers property, "+
			"then the profile or TROUPE_BROKERS)")
	f.StringVar(&c.File, "command-config", "", "Java client properties file")
	f.StringArrayVar(&c.property, "command-property", nil, "client property as name=value; overrides --command-config")
}

// Tool returns a cli.Tool with the script's connection settings.
func (c *Client) Tool() (*cli.Tool, error) {
	set, err := c.ConnectionSettings()
	return cli.NewTool(c.Version, c.Servers, set), err
}

// Connect returns a client after verifying that a broker responds.
func (c *Client) Connect(ctx context.Context, more ...kgo.Opt) (*kgo.Client, error) {
	t, err := c.Tool()
	if err != nil {
		return nil, err
	}
	return retryUnreachable(ctx, c.StartupWait, func() (*kgo.Client, error) { return t.Dial(ctx, more...) })
}

const reconnectBackoff = 250 * time.Millisecond

// retryUnreachable repeats dial for up to wait while no broker responds. It returns the last
// result.
func retryUnreachable(ctx context.Context, wait time.Duration, dial func() (*kgo.Client, error)) (*kgo.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	for {
		client, err := dial()
		if !errors.Is(err, cli.ErrUnreachable) {
			return client, err
		}

		if backoff.Sleep(ctx, reconnectBackoff) != nil {
			return nil, err
		}
	}
}

// ParsePairs parses name=value arguments. flag names the flag in errors, which omit a malformed
// argument because it can contain a password.
func ParsePairs(flag string, all []string) (map[string]string, error) {
	set := map[string]string{}
	for i, one := range all {
		name, value, ok := strings.Cut(one, "=")
		if !ok {
			return nil, cli.UsageError(fmt.Errorf("%s: property %d of %d is not name=value", flag, i+1, len(all)))
		}
		set[name] = value
	}
	return set, nil
}

// renamedProperties maps Java client properties to their Troupe CLI names.
var renamedProperties = map[string]string{
	"ssl.truststore.location": "ssl.ca.location",
	"ssl.keystore.location":   "ssl.certificate.location",
}

// inlineStores maps the Java client properties that contain PEM text to those that name a file.
var inlineStores = map[string]string{
	"ssl.truststore.certificates":    "ssl.truststore.location",
	"ssl.keystore.certificate.chain": "ssl.keystore.location",
	"ssl.keystore.key":               "ssl.keystore.location",
}

// connectionProperties lists the connection properties that are passed through unchanged.
var connectionProperties = []string{
	"security.protocol", "sasl.mechanism", "sasl.username", "sasl.password", "sasl.tokenauth", "sasl.oauthbearer.token",
	"client.id", "ssl.key.password", "ssl.keystore.password", "ssl.truststore.password",
	"ssl.ca.location", "ssl.certificate.location", "ssl.key.location", "enable.ssl.certificate.verification",
}

// Settings maps Java client property names to values.
type Settings map[string]string

// Settings merges the properties file with flag overrides and resolves config provider references.
func (c *Client) Settings() (Settings, error) {
	set := Settings{}
	if c.File != "" {
		values, err := javaprops.ReadFile(c.File)
		if err != nil {
			return nil, cli.UsageError(fmt.Errorf("--command-config: %w", err))
		}
		for name, value := range values {
			set[name] = configdef.Trim(value) // Properties retain trailing spaces, but Kafka's clients trim them.
		}
	}

	more, err := ParsePairs("--command-property", slices.Concat(c.LegacyProperties, c.property))
	if err != nil {
		return nil, err
	}
	maps.Copy(set, more)

	if err := configprovider.ResolveAll(set, os.Environ()); err != nil {
		return nil, cli.UsageError(fmt.Errorf("client configuration: %w", err))
	}
	return set, nil
}

// ConnectionSettings returns the connection properties as name=value. They include
// bootstrap.servers unless a flag overrides it.
func (c *Client) ConnectionSettings() ([]string, error) {
	if err := c.rejectEmptyConnectionFlags(); err != nil {
		return nil, err
	}

	java, err := c.Settings()
	if err != nil {
		return nil, err
	}
	if err := java.loadJAASFile(configprovider.JAASFile(os.Getenv("KAFKA_OPTS"))); err != nil {
		return nil, cli.UsageError(fmt.Errorf("read the JAAS file in KAFKA_OPTS: %w", err))
	}

	set, err := translateConnectionSettings(java)
	if err != nil {
		return nil, cli.UsageError(fmt.Errorf("--command-config: %w", err))
	}

	servers := strings.Join(strings.Fields(java[serversName]), "")
	if servers != "" && c.Servers == "" {
		set = append(set, serversName+"="+servers)
	}
	return set, nil
}

const serversName = "bootstrap.servers"

// rejectEmptyConnectionFlags rejects explicitly empty connection flags, because falling back to the
// profile could select the wrong cluster.
func (c *Client) rejectEmptyConnectionFlags() (err error) {
	if c.flags == nil {
		return nil
	}

	c.flags.Visit(func(f *pflag.Flag) {
		selectsCluster := slices.Contains([]string{
			"bootstrap-server", "broker-list", "command-config", "config-file", "producer.config", "consumer.config",
		}, f.Name)
		if selectsCluster && f.Value.String() == "" {
			err = cli.Usagef("--%s is empty: check for an unset shell variable", f.Name)
		}
	})
	return err
}

// AddLegacyFlags registers the pre-4.2 names of --command-config and --command-property. kind is
// "producer" or "consumer". These files may also contain non-connection settings.
func (c *Client) AddLegacyFlags(f *pflag.FlagSet, kind string) {
	f.StringVar(&c.File, kind+".config", "", "alias for --command-config")
	f.StringArrayVar(&c.LegacyProperties, kind+"-property", nil, "alias for --command-property")
}

// SetFlagDefault sets flag from the named property unless it was given on the command line.
func (s Settings) SetFlagDefault(f *pflag.FlagSet, flag, name string) error {
	if value := s[name]; value != "" && !f.Changed(flag) {
		if err := f.Set(flag, value); err != nil {
			return cli.UsageError(fmt.Errorf("%s: %w", name, err))
		}
	}
	return nil
}

func translateConnectionSettings(java map[string]string) (set []string, err error) {
	usesTLS := strings.Contains(strings.ToUpper(java["security.protocol"]), "SSL")
	for name, value := range java {
		switch {
		case name == "sasl.jaas.config":
			credentials, err := credentialsFromJAAS(value)
			if err != nil {
				return nil, err
			}
			set = append(set, credentials...)
		case renamedProperties[name] != "":
			kind := strings.ToUpper(java[strings.TrimSuffix(name, "location")+"type"])
			if !slices.Contains([]string{"", "PEM", "PKCS12", "JKS"}, kind) {
				return nil, fmt.Errorf(
					"%s is an unsupported %s store: convert it to PEM (keytool -exportcert -rfc, or "+
						"openssl pkcs12) and set %s", name, kind, renamedProperties[name])
			}
			set = append(set, renamedProperties[name]+"="+value)
		case inlineStores[name] != "" && value != "" && usesTLS:
			// Ignoring the CAs would trust the system's CAs instead.
			return nil, fmt.Errorf("%s is not supported: save its PEM text in a file, and set %s",
				name, inlineStores[name])
		case name == "ssl.endpoint.identification.algorithm" && value == "":
			return nil, fmt.Errorf("empty %s would disable host name verification: set "+
				"enable.ssl.certificate.verification=false to disable verification explicitly", name)
		case slices.Contains(connectionProperties, name):
			set = append(set, name+"="+value)
		}
	}

	slices.Sort(set)
	return set, nil
}

// loadJAASFile sets sasl.jaas.config to the file's KafkaClient section if s selects SASL without
// credentials. It does nothing if path is empty.
func (s Settings) loadJAASFile(path string) error {
	usesSASL := strings.HasPrefix(strings.ToUpper(s["security.protocol"]), "SASL_")
	hasCredentials := s["sasl.jaas.config"]+s["sasl.username"]+s["sasl.oauthbearer.token"] != ""
	if path == "" || !usesSASL || hasCredentials {
		return nil
	}

	text, err := textfile.ReadFile(path)
	if err != nil {
		return err
	}
	sections, err := jaas.SplitFile(string(text))
	if section, ok := sections["KafkaClient"]; ok {
		s["sasl.jaas.config"] = section
	}
	return err
}

// credentialsFromJAAS converts a JAAS configuration to SASL client settings.
func credentialsFromJAAS(text string) ([]string, error) {
	modules, err := jaas.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}

	var found map[string]string
	if len(modules) > 0 { // Kafka allows only one module
		found = modules[0].Options
	}
	if found["username"] == "" {
		return nil, fmt.Errorf(
			"sasl.jaas.config has no username: only login modules with username and password are supported")
	}

	set := []string{"sasl.username=" + found["username"], "sasl.password=" + found["password"]}
	if token := found["tokenauth"]; token != "" {
		set = append(set, "sasl.tokenauth="+token)
	}
	return set, nil
}
