// Package configprovider resolves ${provider:[path:]key} placeholders with equivalents of Kafka's
// environment, file and directory config providers. Unlike Kafka, it treats an unresolved
// placeholder as an error. Errors never include a resolved value.
package configprovider

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

const (
	listSetting = "config.providers"
	classPrefix = "org.apache.kafka.common.config.provider."
)

// IsSetting reports whether a setting declares or configures providers.
func IsSetting(name string) bool {
	return name == listSetting || strings.HasPrefix(name, listSetting+".")
}

// provider returns the value for a placeholder's path and key.
type provider func(path, key string) (string, error)

// Set holds the declared providers by alias. The zero Set rejects every placeholder.
type Set struct{ byAlias map[string]provider }

// New creates the providers that settings declare. The environment has the format of os.Environ.
// Unknown provider settings are errors, because a misspelled restriction would allow all access.
func New(settings map[string]string, environ []string) (Set, error) {
	unused := make(map[string]bool)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if !IsSetting(name) {
			continue
		}
		if err := configdef.CheckResolved(name, settings[name]); err != nil {
			return Set{}, err
		}
		unused[name] = true
	}
	delete(unused, listSetting)

	set := Set{byAlias: make(map[string]provider)}
	for _, alias := range configdef.List(settings[listSetting]) {
		prefix := listSetting + "." + alias
		p, err := newProvider(environ, func(option string) (string, bool) {
			delete(unused, prefix+"."+option)
			text, ok := settings[prefix+"."+option]
			return configdef.Trim(text), ok
		})
		if err != nil {
			return Set{}, fmt.Errorf("%s: %w", prefix, err)
		}
		set.byAlias[alias] = p
	}

	if len(unused) > 0 {
		return Set{}, fmt.Errorf("%s: unknown parameter, or the provider is not listed in %s",
			strings.Join(slices.Sorted(maps.Keys(unused)), ", "), listSetting)
	}
	return set, nil
}

func newProvider(environ []string, option func(name string) (string, bool)) (provider, error) {
	class, _ := option("class")
	switch class {
	case classPrefix + "EnvVarConfigProvider":
		pattern, ok := option("param.allowlist.pattern")
		if !ok {
			pattern = ".*"
		}
		return newEnvProvider(environ, pattern)
	case classPrefix + "FileConfigProvider":
		paths, _ := option("param.allowed.paths")
		allowed, err := parseAllowedPaths(paths)
		return allowed.readProperty, err
	case classPrefix + "DirectoryConfigProvider":
		paths, _ := option("param.allowed.paths")
		allowed, err := parseAllowedPaths(paths)
		return allowed.readEntry, err
	}
	return nil, fmt.Errorf("unsupported class %q; set class to %s{EnvVar,File,Directory}ConfigProvider",
		class, classPrefix)
}

// Resolve replaces every placeholder in text. Resolution is not recursive.
func (s Set) Resolve(text string) (string, error) {
	var errs []error
	resolved := configdef.Placeholder.ReplaceAllStringFunc(text, func(placeholder string) string {
		parts := configdef.Placeholder.FindStringSubmatch(placeholder)
		lookup, ok := s.byAlias[parts[1]]
		if !ok {
			// Do not quote the match: it may be part of a literal password.
			errs = append(errs, errors.New("unresolved placeholder: declare its provider in "+listSetting))
			return ""
		}

		value, err := lookup(parts[2], parts[3])
		if err != nil {
			errs = append(errs, fmt.Errorf("unresolved placeholder %s: %w", placeholder, err))
		}
		return value
	})
	if len(errs) > 0 {
		return "", errs[0]
	}

	if configdef.Placeholder.MatchString(resolved) {
		return "", errors.New("the resolved value contains another placeholder; nesting is not supported")
	}
	return resolved, nil
}

// ResolveAll resolves settings in place with the providers that they declare, and removes the
// provider settings.
func ResolveAll(settings map[string]string, environ []string) error {
	set, err := New(settings, environ)
	if err != nil {
		return err
	}

	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if IsSetting(name) {
			delete(settings, name)
			continue
		}

		settings[name], err = set.Resolve(settings[name])
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
