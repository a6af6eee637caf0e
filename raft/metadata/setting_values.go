package metadata

import (
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// parsedConfigs caches the parsed settings of nodes or groups. It is derived state: snapshots store
// the original text. An empty cache is nil, so that applied and restored images compare equal.
//
// It has functions instead of methods, because every package that uses Image would compile the
// methods of a generic type again.
type parsedConfigs[K comparable] map[K]configdef.Values

// definitions looks up the settings of one resource type.
type definitions = func(name string) *configdef.Setting

func parseConfigs[K comparable](lookup definitions, all map[K]map[string]string) (p parsedConfigs[K]) {
	for key, configs := range all {
		p = putParsed(p, key, configdef.StoredValues(lookup, configs))
	}
	return p
}

// putParsed modifies p in place and returns the resulting cache. Nil values remove the entry.
func putParsed[K comparable](p parsedConfigs[K], key K, values configdef.Values) parsedConfigs[K] {
	switch {
	case values == nil:
		delete(p, key)
		if len(p) == 0 {
			return nil
		}
	case p == nil:
		return parsedConfigs[K]{key: values}
	default:
		p[key] = values
	}
	return p
}

// withParsed returns a copy of p in which the entry for key is parsed from configs.
func withParsed[K comparable](p parsedConfigs[K], key K, lookup definitions, configs map[string]string) parsedConfigs[K] {
	return putParsed(maps.Clone(p), key, configdef.StoredValues(lookup, configs))
}

// getParsed returns the values for key. An image that no Machine built has no cache and is parsed
// on demand.
func getParsed[K comparable](p parsedConfigs[K], key K, lookup definitions, all map[K]map[string]string) configdef.Values {
	if values, ok := p[key]; ok {
		return values
	}
	return configdef.StoredValues(lookup, all[key])
}

// GroupOverride returns a group's own value for a setting, or false if the group does not set it.
func (i *Image) GroupOverride(group, name string) (configdef.Value, bool) {
	v, ok := getParsed(i.groupValues, group, configdef.Group, i.GroupConfigs)[name]
	return v, ok
}

// MalformedSettings returns a sorted description of the stored values that cannot be parsed.
// See configdef.Setting.Stored for the values that replace them.
func (i *Image) MalformedSettings() (found []string) {
	check := func(kind string, id any, lookup definitions, configs map[string]string) {
		for name, text := range configs {
			if s := lookup(name); s != nil {
				if _, err := s.ParseStored(text); err != nil {
					found = append(found, fmt.Sprintf("%s %v: %s", kind, id, name))
				}
			}
		}
	}

	for node, configs := range i.NodeConfigs {
		check("broker", node, configdef.Broker, configs)
	}
	for name, t := range i.Topics {
		check("topic", name, configdef.Topic, t.Configs)
	}
	for group, configs := range i.GroupConfigs {
		check("group", group, configdef.Group, configs)
	}

	slices.Sort(found)
	return found
}
