package config

import (
	"strings"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/configprovider"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// openProviders creates the config providers on first use, and reports whether they are valid. The
// provider settings of all sources must already be merged.
func (r *resolver) openProviders() bool {
	if r.providers == nil {
		set, err := configprovider.New(r.values, r.providerEnviron)
		r.providers = &set
		r.providersValid = err == nil
		if err != nil {
			r.addErrorf("%w", err)
		}
	}
	return r.providersValid
}

// expand resolves the placeholders in one value. On failure it records the error and returns false.
func (r *resolver) expand(name, text, where string) (string, bool) {
	if !r.openProviders() {
		return "", false
	}

	resolved, err := r.providers.Resolve(text)
	if err != nil {
		r.addErrorf("%s: %s: %w", where, name, err)
	}
	return configdef.Trim(resolved), err == nil
}

// expandAll trims the merged values and, unless keep is set, resolves their placeholders.
func (r *resolver) expandAll(keep bool) {
	resolve := !keep && r.openProviders()
	for _, name := range sortedKeys(r.sources) {
		text := r.values[name]
		if name != "data.dir" { // Trimming would move an existing node to an empty directory.
			text = configdef.Trim(text)
		}

		if configdef.Placeholder.MatchString(text) {
			r.templates[name] = text
			ok := false
			if resolve {
				text, ok = r.expand(name, text, r.sourceOf(name))
			}
			if !ok {
				r.unresolved[name] = true
			}
		}

		if s, _ := Find(name); s.ignoreCase {
			text = strings.ToLower(text)
		}
		r.values[name] = text
	}
}

// translatedSettings are the server.properties settings that translateKafkaSettings interprets. They contain
// addresses, directories and roles, but no secrets.
var translatedSettings = []string{
	"log.dirs", "log.dir", "listeners", "advertised.listeners", "process.roles",
	"controller.listener.names", "controller.quorum.voters", "controller.quorum.bootstrap.servers",
}

// expandTranslated resolves translatedSettings in place before translation. Otherwise a placeholder
// for three voters would count as one voter, and the node would start its own cluster.
func (r *resolver) expandTranslated(values map[string]string, path string) {
	for _, name := range sortedKeys(values) {
		if configprovider.IsSetting(name) {
			r.setFromFile(name, values[name], path)
		}
	}

	for _, name := range translatedSettings {
		if !configdef.Placeholder.MatchString(values[name]) {
			continue
		}
		if _, native := Find(name); native && r.sources[name] != "" {
			continue // A flag or variable overrides it.
		}

		resolved, ok := r.expand(name, values[name], path)
		values[name] = resolved
		if !ok {
			r.unresolved[name] = true
		}
	}
}
