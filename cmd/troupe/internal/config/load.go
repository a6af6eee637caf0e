package config

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/configprovider"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/localnode"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/suggest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Catalog describes Kafka's broker settings, which are defined in protocol/configdef. With the zero
// Catalog, only the names in Settings are recognized and Kafka settings are not validated.
type Catalog struct {
	Known    func(name string) bool
	Validate func(name, value string) error // validates the value of a known setting
	Unused   func(name string) bool         // reports whether a setting is accepted but ignored
	// HasClusterState reports whether dir is the data directory of an existing cluster member.
	HasClusterState func(dir string) bool
}

// isSecret reports whether a setting's value must be redacted.
func isSecret(name string) bool { return configdef.VisibilityOf(name) == configdef.Secret }

func (c Catalog) isKnown(name string) bool { return c.Known != nil && c.Known(name) }

func (c Catalog) isMember(dir string) bool {
	return c.HasClusterState != nil && c.HasClusterState(dir)
}

// Sources contains the inputs to Load.
type Sources struct {
	File    string            // optional path to troupe.yaml or server.properties
	Environ []string          // NAME=value, as os.Environ
	Flags   map[string]string // explicitly set flags, by setting name
	Set     []string          // name=value, as given to --set
	Catalog Catalog

	// KafkaImage, if not nil, enables the KAFKA_* variables, files and defaults of Kafka's images.
	KafkaImage *KafkaImage
	Overrides  []string // name=value, as given to kafka-server-start; requires KafkaImage

	// KeepPlaceholders leaves placeholders unresolved, for tools that run without the node's secrets.
	// The resulting Config is only suitable for printing.
	KeepPlaceholders bool
}

// Load merges the sources, resolves placeholders and validates the result. The error lists one
// problem per line.
func Load(s Sources) (*Config, error) {
	r := newResolver(s)

	environ := s.Environ
	if s.KafkaImage != nil {
		environ = slices.DeleteFunc(slices.Clone(environ), needsTranslation) // loadKafkaImage reads them.
	}
	r.loadEnviron(environ)
	for _, name := range sortedKeys(s.Flags) {
		r.set(name, s.Flags[name], "flag --"+name)
	}
	for name, value := range r.splitPairs("--set", s.Set) {
		r.set(name, value, "flag --set")
	}
	if s.KafkaImage == nil && len(s.Overrides) > 0 {
		r.addErrorf("flag %s requires --kafka-image: use --set instead", overrideFlag)
	}

	// The file has the lowest precedence, but is read last because its translation may need
	// providers that the other sources declare.
	if s.File != "" && !isProperties(s.File) {
		r.loadYAML(s.File)
	}
	if s.KafkaImage != nil {
		r.loadKafkaImage(s)
	} else {
		r.warnKafkaVariables(s.Environ)
		if isProperties(s.File) {
			r.loadProperties(s.File)
		}
	}

	r.expandAll(s.KeepPlaceholders)
	c := r.resolve()
	c.KafkaImage = s.KafkaImage != nil
	c.WarnInsecure = c.KafkaImage && r.sources["security.insecure"] == ""

	r.checkKafkaData(c.DataDir)
	r.checkAdminToken(s.File)
	r.checkListenerPrefixes()
	r.warnUnmatchableSuperUsers()
	r.warnUnused()

	c.Warnings = r.warnings
	c.Harmless = r.harmless
	if len(r.errs) > 0 {
		return nil, errors.Join(r.errs...)
	}
	return c, nil
}

// newResolver returns a resolver that contains only the defaults.
func newResolver(s Sources) *resolver {
	r := &resolver{
		values: map[string]string{}, sources: map[string]string{}, catalog: s.Catalog,
		templates: map[string]string{}, unresolved: map[string]bool{}, providerEnviron: s.Environ,
	}
	if s.KeepPlaceholders {
		r.providerEnviron = os.Environ() // Only translatedSettings use it.
	}

	for _, d := range Settings {
		if !d.Kafka {
			r.values[d.Name] = d.Default
		}
	}
	return r
}

// warnUnused adds a warning for each configured setting that Troupe ignores.
func (r *resolver) warnUnused() {
	for _, name := range sortedKeys(r.sources) {
		if r.catalog.Unused != nil && r.catalog.Unused(name) {
			r.warnf("%s: %s has no effect in Troupe", r.sources[name], name)
		} else if name == "process.roles" && r.properties[name] == "" {
			r.warnf("%s: %s has no effect outside a server.properties file", r.sources[name], name)
		}
	}
}

// resolver merges settings from all sources and collects errors and warnings.
type resolver struct {
	values  map[string]string // by setting name
	sources map[string]string // where the value was set; absent for a default
	catalog Catalog
	errs    []error

	providers       *configprovider.Set // nil before openProviders
	providersValid  bool
	providerEnviron []string
	templates       map[string]string // original text of the values that contain placeholders
	unresolved      map[string]bool   // settings that cannot be validated because of a placeholder

	warnings []string
	harmless []string // see Config.Harmless
	// controllers lists the KRaft controllers if server.properties describes a multi-node cluster.
	controllers string
	// votersArePeers is set if peers was derived from controller.quorum.voters.
	votersArePeers bool
	// properties holds the untranslated content of server.properties; nil if none was read.
	properties map[string]string
}

func (r *resolver) addErrorf(format string, a ...any) {
	r.errs = append(r.errs, fmt.Errorf(format, a...))
}

// isKnown reports whether name is a Troupe, Kafka or config provider setting.
func (r *resolver) isKnown(name string) bool {
	_, native := Find(name)
	return native || configprovider.IsSetting(name) || r.catalog.isKnown(name)
}

func (r *resolver) set(name, value, source string) {
	if !r.isKnown(name) {
		r.addErrorf("%s: unknown setting %q%s", source, name, suggestSetting(name))
		return
	}
	r.values[name] = value
	r.sources[name] = source
}

// explicitValue returns the value of a setting, or "" if no source sets it.
func (r *resolver) explicitValue(name string) string {
	if r.sources[name] == "" {
		return ""
	}
	return r.values[name]
}

// setFromFile sets a value unless a flag or variable has already set it.
func (r *resolver) setFromFile(name, value, path string) {
	if r.sources[name] == "" {
		r.set(name, value, path)
	}
}

// loadEnviron loads the TROUPE_* variables. An unknown variable only causes a warning, because
// Kubernetes injects TROUPE_SERVICE_HOST, TROUPE_PORT_9092_TCP and similar variables if the
// namespace has a Service named troupe. Unknown security settings are errors.
func (r *resolver) loadEnviron(environ []string) {
	// These variables configure CLI commands and are not node settings.
	names := map[string]string{
		"TROUPE_CONFIG":        "",
		"TROUPE_APPLY":         "",
		"TROUPE_APPLY_ALLOW":   "",
		"TROUPE_BROKERS":       "",
		"TROUPE_PROFILE":       "",
		localnode.FileEnv:      "",
		"TROUPE_PROFILES":      "",
		"TROUPE_ADMIN_ADDRESS": "",
		"TROUPE_ADMIN_CA":      "",
	}
	for _, s := range Settings {
		names[s.Env()] = s.Name
	}

	for _, e := range environ {
		variable, value, _ := strings.Cut(e, "=")
		if !strings.HasPrefix(variable, "TROUPE_") || strings.HasPrefix(variable, "TROUPE_X_") {
			continue
		}

		name, ok := names[variable]
		if !ok {
			name = strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(variable, "TROUPE_")), "_", ".")
		}

		switch {
		case name == "":
			// The variable is not a node setting.
		case !r.isKnown(name) && resemblesSecuritySetting(name) && !serviceVariable.MatchString(variable):
			r.rejectSecuritySetting(name, "variable "+variable)
		case !r.isKnown(name):
			r.warnf("ignoring environment variable %s because it matches no setting%s", variable, suggestSetting(name))
		default:
			r.set(name, value, "variable "+variable)
		}
	}
}

// splitPairs yields the name=value arguments of a flag, and reports the malformed ones.
func (r *resolver) splitPairs(flag string, arguments []string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for i, argument := range arguments {
			name, value, ok := strings.Cut(argument, "=")
			if !ok { // The argument is omitted, because it can contain a password.
				r.addErrorf("flag %s: setting %d of %d is not name=value", flag, i+1, len(arguments))
			} else if !yield(name, value) {
				return
			}
		}
	}
}

func sortedKeys(m map[string]string) []string {
	names := make([]string, 0, len(m))
	for n := range m {
		names = append(names, n)
	}
	slices.Sort(names)
	return names
}

// suggestSetting returns an error message suffix that suggests a similarly spelled setting or
// refers to the help text.
func suggestSetting(name string) string {
	var names []string
	for _, s := range Settings {
		names = append(names, s.Name)
	}

	best := suggest.Closest(name, names)
	if best == "" {
		return "; run troupe server --help to list the settings"
	}
	return fmt.Sprintf("; did you mean %q?", best)
}
