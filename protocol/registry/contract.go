package registry

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
)

// Metadata and rules form a schema's data contract. The registry stores them as received and does
// not execute rules. The types in this file decode only the fields that GUIDs and searches need.

// maxContractBytes limits the metadata and, separately, the rules of a schema.
const maxContractBytes = 128 << 10

// versionProperty is the metadata property in which clients may repeat the version number.
const versionProperty = "confluent:version"

type metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

type ruleSet struct{ MigrationRules, DomainRules, EncodingRules []rule }

type rule struct {
	Name, Doc, Kind, Mode, Type, Expr, OnSuccess, OnFailure string

	Tags     []string
	Params   map[string]string
	Disabled bool
}

// Properties returns the properties in the schema's metadata.
func (s *Schema) Properties() map[string]string {
	return decodeLeniently[metadata](s.Metadata).Properties
}

// decodeLeniently omits malformed fields, which only another registry can have stored.
func decodeLeniently[T any](b json.RawMessage) (v T) {
	if b != nil {
		_ = json.Unmarshal(b, &v)
	}
	return v
}

func checkContract(meta, rules json.RawMessage) error {
	if max(len(meta), len(rules)) > maxContractBytes {
		return Errorf(SchemaTooLarge, "The metadata or rule set exceeds %d KiB", maxContractBytes>>10)
	}
	if err := json.Unmarshal(meta, new(metadata)); meta != nil && err != nil {
		return Errorf(InvalidSchema, "Invalid metadata: %v", err)
	}

	var set ruleSet
	if err := json.Unmarshal(rules, &set); rules != nil && err != nil {
		return Errorf(InvalidRuleSet, "Invalid rule set: %v", err)
	}
	for _, list := range [][]rule{set.MigrationRules, set.DomainRules, set.EncodingRules} {
		names := map[string]bool{"": true} // rejects a missing name as well
		for _, r := range list {
			if names[r.Name] || r.Type == "" {
				return Errorf(InvalidRuleSet, "Invalid rule %q: each rule needs a unique name and a type", r.Name)
			}
			names[r.Name] = true
		}
	}
	return nil
}

func (m metadata) appendDigestInput(b []byte) []byte {
	for _, path := range slices.Sorted(maps.Keys(m.Tags)) {
		b = appendStrings(append(b, path...), sortedSet(m.Tags[path])...)
	}
	return appendStrings(appendPairs(b, m.Properties), sortedSet(m.Sensitive)...)
}

func (s ruleSet) appendDigestInput(b []byte) []byte {
	for _, r := range slices.Concat(s.MigrationRules, s.DomainRules, s.EncodingRules) {
		b = appendStrings(appendStrings(b, r.Name, r.Doc, r.Kind, r.Mode, r.Type), sortedSet(r.Tags)...)
		b = appendStrings(appendPairs(b, r.Params), r.Expr, r.OnSuccess, r.OnFailure)
		if r.Disabled {
			b = append(b, 1)
		}
	}
	return b
}

func appendStrings(b []byte, all ...string) []byte {
	for _, s := range all {
		b = append(b, s...)
	}
	return b
}

func appendPairs(b []byte, pairs map[string]string) []byte {
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		b = appendStrings(b, key, pairs[key])
	}
	return b
}

func sortedSet(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

// inheritContract completes the contract of a new version. A missing part comes from the previous
// version, which may be nil. The configured defaults and overrides then apply.
func (s *Schema) inheritContract(previous *Version, c Config, number int32) {
	if previous != nil && s.Metadata == nil {
		s.Metadata = previous.Metadata
		if previous.Properties()[versionProperty] != "" {
			update := metadata{Properties: map[string]string{versionProperty: strconv.Itoa(int(number))}}
			s.Metadata = mergeJSON(s.Metadata, encodeJSON(update))
		}
	}
	if previous != nil && s.RuleSet == nil {
		s.RuleSet = previous.RuleSet
	}

	s.Metadata = mergeJSON(mergeJSON(c.DefaultMetadata, s.Metadata), c.OverrideMetadata)
	s.RuleSet = mergeJSON(mergeJSON(c.DefaultRuleSet, s.RuleSet), c.OverrideRuleSet)
}

// mergeJSON merges two metadata objects or two rule sets. Entries of override replace the tags,
// properties and rules of base that have the same name.
func mergeJSON(base, override json.RawMessage) json.RawMessage {
	merged := decodeLeniently[map[string]any](base)
	if merged == nil {
		return override
	}
	if override == nil {
		return base
	}

	for field, value := range decodeLeniently[map[string]any](override) {
		switch value := value.(type) {
		case map[string]any:
			old, _ := merged[field].(map[string]any)
			both := map[string]any{}
			maps.Copy(both, old)
			maps.Copy(both, value)
			merged[field] = both
		case []any:
			old, _ := merged[field].([]any)
			replaced := map[string]bool{}
			for _, item := range value {
				replaced[nameOf(item)] = true
			}
			kept := slices.DeleteFunc(old, func(item any) bool { return replaced[nameOf(item)] })
			merged[field] = append(kept, value...)
		case nil:
			// A null field overrides nothing.
		default:
			merged[field] = value
		}
	}

	return encodeJSON(merged)
}

// nameOf returns the name of a decoded rule or sensitive property.
func nameOf(item any) string {
	if object, ok := item.(map[string]any); ok {
		item = object["name"]
	}
	name, _ := item.(string)
	return name
}

// equalJSON ignores the order of fields and fields with empty values, in which clients differ.
func equalJSON(a, b json.RawMessage) bool {
	if bytes.Equal(a, b) {
		return true
	}
	if a == nil || b == nil {
		return false
	}
	return reflect.DeepEqual(pruneEmpty(decodeLeniently[any](a)), pruneEmpty(decodeLeniently[any](b)))
}

// pruneEmpty removes null, false and empty collections from the objects in v.
func pruneEmpty(v any) any {
	empty := v == false
	switch v := v.(type) {
	case map[string]any:
		maps.DeleteFunc(v, func(_ string, field any) bool { return pruneEmpty(field) == nil })
		empty = len(v) == 0
	case []any:
		for _, item := range v {
			pruneEmpty(item)
		}
		empty = len(v) == 0
	}

	if empty {
		return nil
	}
	return v
}

func omitNull(b json.RawMessage) json.RawMessage {
	if len(b) == 0 || string(b) == "null" {
		return nil
	}
	return b
}
