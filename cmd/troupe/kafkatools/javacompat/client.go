package javacompat

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/magiconair/properties"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/configprovider"
	"github.com/troupe-mq/troupe/protocol/jaas"
)

// Client is what the flags that all scripts have say.
type Client struct {
	Version  string // of the binary
	Servers  string
	File     string   // of settings
	property []string // what could be lines of it
	Named    []string // the same, by the name that the flag had before Kafka 4.2

	flags *pflag.FlagSet
}

// Flags gives a script the flags that all have.
func (s *Client) Flags(f *pflag.FlagSet) {
	s.flags = f
	f.StringVar(&s.Servers, "bootstrap-server", "", "host:port of any brokers, with commas (default: bootstrap.servers of the settings, else as of the profile and TROUPE_BROKERS)")
	f.StringVar(&s.File, "command-config", "", "a properties file of a Java client; certificates have to be PEM")
	f.StringArrayVar(&s.property, "command-property", nil, "name=value, what could be a line of that file")
}

// Connect connects to the cluster, once a broker has answered.
func (s *Client) Connect(ctx context.Context, more ...kgo.Opt) (*kgo.Client, error) {
	set, err := s.Connection()
	if err != nil {
		return nil, err
	}
	return cli.Connect(ctx, s.Version, s.Servers, set, more...)
}

// Pairs are what flags such as --property say: name=value.
func Pairs(flag string, all []string) (map[string]string, error) {
	set := map[string]string{}
	for _, one := range all {
		name, value, ok := strings.Cut(one, "=")
		if !ok {
			return nil, cli.UsageError(fmt.Errorf("%s: %q is not name=value", flag, one))
		}
		set[name] = value
	}
	return set, nil
}

// otherNames are settings of Java's clients whose names here are others.
var otherNames = map[string]string{
	"ssl.truststore.location": "ssl.ca.location",
	"ssl.keystore.location":   "ssl.certificate.location",
}

// taken are settings of a connection that a file may have. All others are about how Java's clients
// work inside.
var taken = []string{
	"security.protocol", "sasl.mechanism", "sasl.username", "sasl.password", "sasl.tokenauth", "sasl.oauthbearer.token", "client.id",
	"ssl.ca.location", "ssl.certificate.location", "ssl.key.location", "enable.ssl.certificate.verification",
}

// Settings are those of a Java client, by their names.
type Settings map[string]string

// Settings are those that the file and the flags have.
func (s *Client) Settings() (Settings, error) {
	set := Settings{}
	if s.File != "" {
		p, err := (&properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}).LoadFile(s.File)
		if err != nil {
			return nil, cli.UsageError(fmt.Errorf("--command-config: %w", err))
		}
		set = p.Map()
	}
	more, err := Pairs("--command-property", slices.Concat(s.Named, s.property))
	if err != nil {
		return nil, err
	}
	maps.Copy(set, more)
	if err := configprovider.ResolveAll(set, os.Environ()); err != nil {
		return nil, cli.UsageError(fmt.Errorf("client configuration: %w", err))
	}
	return set, nil
}

// Connection are the settings that say how a cluster is reached, as name=value. They also say
// which cluster, unless a flag does.
func (s *Client) Connection() ([]string, error) {
	if err := s.blank(); err != nil {
		return nil, err
	}
	java, err := s.Settings()
	if err != nil {
		return nil, err
	}
	set, err := connectionOf(java)
	if err != nil {
		return nil, cli.UsageError(fmt.Errorf("--command-config: %w", err))
	}
	if servers := strings.Join(strings.Fields(java[serversName]), ""); servers != "" && s.Servers == "" {
		set = append(set, serversName+"="+servers)
	}
	return set, nil
}

const serversName = "bootstrap.servers"

// blank refuses an empty flag that says which cluster is meant: the profile's may be another.
func (s *Client) blank() (err error) {
	if s.flags == nil {
		return nil
	}
	s.flags.Visit(func(f *pflag.Flag) {
		where := slices.Contains([]string{"bootstrap-server", "broker-list", "command-config", "config-file", "producer.config", "consumer.config"}, f.Name)
		if where && f.Value.String() == "" {
			err = cli.Usagef("--%s is empty: see whether a variable is not set", f.Name)
		}
	})
	return err
}

// AsBefore gives the scripts for records the names that --command-config and --command-property had
// before Kafka 4.2. Their files have settings of more than the connection.
func (s *Client) AsBefore(f *pflag.FlagSet, kind string) {
	f.StringVar(&s.File, kind+".config", "", "as --command-config")
	f.StringArrayVar(&s.Named, kind+"-property", nil, "as --command-property")
}

// Unless takes a setting of a Java client for a flag that was not given.
func (s Settings) Unless(f *pflag.FlagSet, flag, name string) error {
	if value := s[name]; value != "" && !f.Changed(flag) {
		if err := f.Set(flag, value); err != nil {
			return cli.UsageError(fmt.Errorf("%s: %w", name, err))
		}
	}
	return nil
}

func connectionOf(java map[string]string) (set []string, err error) {
	for name, value := range java {
		switch {
		case name == "sasl.jaas.config":
			who, err := login(value)
			if err != nil {
				return nil, err
			}
			set = append(set, who...)
		case otherNames[name] != "":
			if kind := strings.ToUpper(java[strings.TrimSuffix(name, "location")+"type"]); kind != "" && kind != "PEM" {
				return nil, fmt.Errorf("%s is a %s store: write it as PEM (keytool -exportcert -rfc, or openssl pkcs12) and name that as %s", name, kind, otherNames[name])
			}
			set = append(set, otherNames[name]+"="+value)
		case name == "ssl.endpoint.identification.algorithm" && value == "":
			return nil, fmt.Errorf("%s is empty, so that any broker with a certificate would be trusted: say enable.ssl.certificate.verification=false if that is meant", name)
		case slices.Contains(taken, name):
			set = append(set, name+"="+value)
		}
	}
	slices.Sort(set)
	return set, nil
}

// login finds who logs in in what Java calls a JAAS configuration.
func login(text string) ([]string, error) {
	modules, err := jaas.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	var found map[string]string
	if len(modules) > 0 { // Kafka takes no more than one
		found = modules[0].Options
	}
	if found["username"] == "" {
		return nil, fmt.Errorf("sasl.jaas.config names no user: only modules with username and password are known here")
	}
	set := []string{"sasl.username=" + found["username"], "sasl.password=" + found["password"]}
	if token := found["tokenauth"]; token != "" {
		set = append(set, "sasl.tokenauth="+token)
	}
	return set, nil
}
