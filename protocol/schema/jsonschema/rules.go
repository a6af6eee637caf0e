package jsonschema

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file contains the compatibility rules for each type. Rule names match Confluent's registry.

const (
	reasonAdded     = "the reader has a constraint that the writer lacks"
	reasonTightened = "the reader's constraint rejects values that the writer permits"
	reasonUndefined = "the reader does not accept it, but the writer defines it"
	reasonOpen      = "the writer does not define it and permits values that the reader rejects"
)

func (c *checker) compareEnums(w, r *node) problems {
	shared := 0
	missing := "" // the lowest such key, so that the message does not depend on the map's order
	for key := range w.enum {
		c.spend(2 + len(key)/bytesPerStep)
		if r.enum[key] {
			shared++
		} else if missing == "" || key < missing {
			missing = key
		}
	}

	if missing == "" {
		return nil
	}
	rule := "ENUM_ARRAY_CHANGED"
	if shared == len(r.enum) {
		rule = "ENUM_ARRAY_NARROWED"
	}
	return c.report(rule, r, "enum", "", fmt.Sprintf("the reader does not accept %.100s", missing))
}

func (c *checker) compareNumbers(w, r *node) (found problems) {
	for i, k := range boundKeywords {
		switch {
		case r.bounds[i] == nil:
			// The reader has no such bound.
		case w.bounds[i] == nil:
			found.add(c.report(k.added, r, k.keyword, "", reasonAdded))
		case w.bounds[i].compare(*r.bounds[i]) == k.outside:
			found.add(c.report(k.tightened, r, k.keyword, "", reasonTightened))
		}
	}

	switch {
	case r.multipleOf == nil:
		// The reader does not require a multiple.
	case w.multipleOf == nil:
		found.add(c.report("MULTIPLE_OF_ADDED", r, "multipleOf", "", reasonAdded))
	case w.multipleOf.isMultipleOf(*r.multipleOf, &c.budget):
		// Every multiple of the writer's value is also a multiple of the reader's.
	case r.multipleOf.isMultipleOf(*w.multipleOf, &c.budget):
		found.add(c.report("MULTIPLE_OF_EXPANDED", r, "multipleOf", "", reasonTightened))
	default:
		found.add(c.report("MULTIPLE_OF_CHANGED", r, "multipleOf", "", reasonTightened))
	}
	return found
}

// compareCounts compares the keywords "min"+suffix and "max"+suffix.
func (c *checker) compareCounts(w, r countRange, reader *node, suffix string) (found problems) {
	report := func(prefix, change, reason string) {
		found.add(c.report(strings.ToUpper(prefix+"_"+suffix)+change, reader, prefix+suffix, "", reason))
	}

	switch {
	case r.min == nil:
		// The reader has no minimum.
	case w.min == nil:
		report("min", "_ADDED", reasonAdded)
	case *w.min < *r.min:
		report("min", "_INCREASED", reasonTightened)
	}

	switch {
	case r.max == nil:
		// The reader has no maximum.
	case w.max == nil:
		report("max", "_ADDED", reasonAdded)
	case *w.max > *r.max:
		report("max", "_DECREASED", reasonTightened)
	}
	return found
}

func (c *checker) compareStrings(w, r *node) problems {
	found := c.compareCounts(w.length, r.length, r, "Length")
	switch {
	case r.pattern == nil:
		// The reader has no pattern.
	case w.pattern == nil:
		found.add(c.report("PATTERN_ADDED", r, "pattern", "", reasonAdded))
	case c.spend(len(r.pattern.source)/bytesPerStep) && w.pattern.source != r.pattern.source:
		found.add(c.report("PATTERN_CHANGED", r, "pattern", "", "the reader and the writer have different patterns"))
	}
	return found
}

func (c *checker) acceptsAll(n *node) bool { return c.compareNodes(nil, n) == nil }

// compareRemainder compares the schemas for the properties or items that neither side defines.
func (c *checker) compareRemainder(w, r *node, rulePrefix string, lenient bool) problems {
	found := c.compareNodes(w, r)
	switch {
	case found == nil:
		return nil
	case !r.isFalse() && !c.acceptsAll(w):
		return found
	case lenient || r == nil:
		return nil
	case r.never:
		return c.report(rulePrefix+"_REMOVED", r, "", "", reasonTightened)
	}
	return c.report(rulePrefix+"_NARROWED", r, "", "", reasonAdded)
}

func (c *checker) compareArrays(w, r *node) problems {
	found := c.compareCounts(w.itemCount, r.itemCount, r, "Items")
	found.add(c.compareCounts(w.containsCount, r.containsCount, r, "Contains"))
	if r.uniqueItems && !w.uniqueItems {
		found.add(c.report("UNIQUE_ITEMS_ADDED", r, "uniqueItems", "", reasonAdded))
	}

	writerRest := cmp.Or(w.items, w.unevaluatedItems)
	readerRest := cmp.Or(r.items, r.unevaluatedItems)
	for i := 0; i < max(len(w.prefixItems), len(r.prefixItems)) && c.budget >= 0; i++ {
		switch {
		case i >= len(r.prefixItems):
			if c.compareNodes(w.prefixItems[i], readerRest) != nil {
				found.add(c.report("ITEM"+removalRule(readerRest), r, "items", strconv.Itoa(i), reasonUndefined))
			}
		case i < len(w.prefixItems):
			found.add(c.compareNodes(w.prefixItems[i], r.prefixItems[i]))
		case c.compareNodes(writerRest, r.prefixItems[i]) == nil:
			// The added item accepts all values that the writer permits at this position.
		case c.acceptsAll(writerRest):
			found.add(c.report("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", r.prefixItems[i], "", "", reasonOpen))
		default:
			found.add(c.report("ITEM_ADDED"+notCovered, r.prefixItems[i], "", "", reasonOpen))
		}
	}

	prefix := "ADDITIONAL_ITEMS"
	if r.items == nil {
		prefix = "UNEVALUATED_ITEMS"
	}
	found.add(c.compareRemainder(writerRest, readerRest, prefix, false))
	return found
}

const notCovered = "_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"

// removalRule returns the rule suffix for a property or item that the reader's fallback rejects.
func removalRule(fallback *node) string {
	if fallback.isFalse() {
		return "_REMOVED_FROM_CLOSED_CONTENT_MODEL"
	}
	return "_REMOVED" + notCovered
}

// chargeKeys returns the sorted keys of m and spends steps for sorting and looking them up.
func chargeKeys[V any](c *checker, m map[string]V) []string {
	if c.budget < 0 {
		return nil
	}
	for key := range m {
		c.spend(16 + len(key)/4)
	}
	return sortedKeys(m)
}

func containsName(sorted []string, name string) bool {
	_, found := slices.BinarySearch(sorted, name)
	return found
}

func (c *checker) compareObjects(w, r *node) problems {
	found := c.compareCounts(w.propertyCount, r.propertyCount, r, "Properties")
	for _, name := range chargeKeys(c, r.properties) {
		found.add(c.compareProperty(w, r, name))
	}

	for _, name := range chargeKeys(c, w.properties) {
		if r.properties[name] != nil {
			continue
		}
		for _, fallback := range c.fallbacks(r, name) {
			isTolerated := c.lenient && fallback.isFalse()
			if !isTolerated && c.compareNodes(w.properties[name], fallback) != nil {
				found.add(c.report("PROPERTY"+removalRule(fallback), r, "properties", name, reasonUndefined))
			}
		}
	}

	prefix := "ADDITIONAL_PROPERTIES"
	if r.additionalProperties == nil {
		prefix = "UNEVALUATED_PROPERTIES"
	}
	found.add(c.compareRemainder(w.otherProperties(), r.otherProperties(), prefix, c.lenient))
	found.add(c.compareDependencies(w, r))
	return found
}

func (n *node) otherProperties() *node {
	return cmp.Or(n.additionalProperties, n.unevaluatedProperties)
}

// fallbacks returns the schemas that may apply to a property that n does not define.
func (c *checker) fallbacks(n *node, name string) []*node {
	var schemas []*node
	matched := false
	for _, p := range n.patternProperties {
		if !c.spend(1) {
			break
		}
		if p.pattern.program == nil {
			// The pattern is unsupported, so both its schema and the schema for other properties may apply.
			schemas = append(schemas, p.schema)
		} else if c.matches(p.pattern, name) {
			schemas = append(schemas, p.schema)
			matched = true
		}
	}

	if !matched {
		schemas = append(schemas, n.otherProperties())
	}
	return schemas
}

// compareProperty checks a property that the reader defines.
func (c *checker) compareProperty(w, r *node, name string) (found problems) {
	const reasonRequired = "the reader requires the property and has no default, but the writer can omit it"
	property := r.properties[name]
	required := containsName(r.required, name)
	missing := required && !property.hasDefault && !containsName(w.required, name)
	report := func(rule, reason string) { found.add(c.report(rule, r, "properties", name, reason)) }

	if previous := w.properties[name]; previous != nil {
		if missing {
			report("REQUIRED_ATTRIBUTE_ADDED", reasonRequired)
		}
		found.add(c.compareNodes(previous, property))
		return found
	}

	for _, fallback := range c.fallbacks(w, name) {
		switch open := c.acceptsAll(fallback); {
		case missing && open:
			report("REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", reasonRequired)
		case missing:
			report("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", reasonRequired)
		case open && c.lenient, c.compareNodes(fallback, property) == nil:
			// The policy permits the addition, or the property accepts all of the writer's values.
		case !open:
			report("PROPERTY_ADDED"+notCovered, reasonOpen)
		case required:
			report("REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL", reasonOpen)
		default:
			report("OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
				reasonOpen+"; the LENIENT compatibility policy permits this change")
		}
	}
	return found
}

func (c *checker) compareDependencies(w, r *node) (found problems) {
	for _, name := range chargeKeys(c, r.dependentRequired) {
		previous := w.dependentRequired[name]
		shared := 0
		for _, dependency := range r.dependentRequired[name] {
			if c.spend(4+len(dependency)/bytesPerStep) && containsName(previous, dependency) {
				shared++
			}
		}

		switch {
		case shared == len(r.dependentRequired[name]):
			// The writer already has all of the reader's dependencies.
		case previous == nil:
			found.add(c.report("DEPENDENCY_ARRAY_ADDED", r, "dependencies", name, reasonAdded))
		case shared == len(previous):
			found.add(c.report("DEPENDENCY_ARRAY_EXTENDED", r, "dependencies", name, reasonTightened))
		default:
			found.add(c.report("DEPENDENCY_ARRAY_CHANGED", r, "dependencies", name, reasonTightened))
		}
	}

	for _, name := range chargeKeys(c, r.dependentSchemas) {
		if previous := w.dependentSchemas[name]; previous != nil {
			found.add(c.compareNodes(previous, r.dependentSchemas[name]))
		} else {
			found.add(c.report("DEPENDENCY_SCHEMA_ADDED", r.dependentSchemas[name], "", "", reasonAdded))
		}
	}
	return found
}
