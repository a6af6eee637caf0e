package jsonschema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	compiler "github.com/santhosh-tekuri/jsonschema/v6"
)

// The compiler cannot be interrupted and is quadratic in several dimensions, so the loader limits
// its input. The limits cover a schema together with the references that it uses.
const (
	maxSubschemas    = 10_000
	maxSchemaValues  = 100_000
	maxSchemaNesting = 100
	maxLocationBytes = 4096
	maxCompileCost   = 20_000_000
)

// rootURL identifies the schema being parsed and is the base for relative reference names.
const rootURL = "registry://schemas/"

// maxCount replaces larger values of keywords such as maxLength.
const maxCount = "2147483647"

var (
	knownDialect = regexp.MustCompile(`^https?://json-schema\.org/draft(-0[467]|/2019-09|/2020-12)/schema#?$`)
	countKeyword = regexp.MustCompile(`^(min|max)(Length|Items|Properties|Contains)$`)

	errComplexity = errors.New(
		"schema exceeds the complexity limit; use fewer $ref targets, shorter paths or smaller enums")
)

func displayURL(s string) string { return strings.ReplaceAll(s, rootURL, "") }

// loader supplies documents and patterns to the compiler.
type loader struct {
	documents                      map[string]*value // by URL; a document can have several
	urls                           map[string]string // by reference name
	entryPoints                    []string          // the root, then subschemas that dynamic references can select
	patterns                       map[string]*pattern
	patternBudget, lookaheadBudget budget // see compilePattern

	targets                 map[string]bool // distinct reference targets
	subschemas, values, ids int
	cost                    int64
}

func newLoader(root *value, references map[string]string) (*loader, error) {
	l := &loader{
		documents:       map[string]*value{rootURL: root},
		urls:            map[string]string{},
		entryPoints:     []string{rootURL},
		patterns:        map[string]*pattern{},
		patternBudget:   maxPatternCost,
		lookaheadBudget: maxPatternCost,
		targets:         map[string]bool{},
	}
	if len(schemaID(root)) > maxLocationBytes {
		return nil, fmt.Errorf("$id exceeds the limit of %d bytes", maxLocationBytes)
	}

	base := resolveURL(rootURL, schemaID(root))
	aliases := map[string]*value{}
	for i, name := range slices.Sorted(maps.Keys(references)) {
		document, err := parseJSON([]byte(references[name]), true)
		if err != nil {
			return nil, fmt.Errorf("reference %.200q: %w", name, err)
		}

		name, _, _ = strings.Cut(name, "#")
		location := resolveURL(rootURL, name)
		if l.documents[location] != nil { // for example, a.json and ../a.json
			location += "?" + strconv.Itoa(i)
		}
		l.urls[name] = location
		l.documents[location] = document
		aliases[resolveURL(location, schemaID(document))] = document
		aliases[resolveURL(base, name)] = document
	}

	// A document's own location takes precedence over the alias of another document.
	maps.Copy(aliases, l.documents)
	l.documents = aliases
	return l, nil
}

// schemaID returns the identifier of a schema without its fragment.
func schemaID(v *value) string {
	id, _, _ := strings.Cut(cmp.Or(v.stringMember("$id"), v.stringMember("id")), "#")
	return id
}

func resolveURL(base, reference string) string {
	if b, err := url.Parse(base); err == nil {
		if resolved, err := b.Parse(reference); err == nil {
			return resolved.String()
		}
	}
	return rootURL + url.PathEscape(reference)
}

// Load implements compiler.URLLoader.
func (l *loader) Load(location string) (any, error) {
	document := l.documents[location]
	if document == nil {
		return nil, fmt.Errorf("cannot resolve $ref %.200q; register that schema and add it to the references",
			displayURL(location))
	}

	converted, err := l.convert(document, place{location: location + "#"})
	if err == nil {
		repairDocument(document, converted, location)
	}
	return converted, err
}

func (l *loader) compilePattern(source string) (compiler.Regexp, error) {
	if l.patterns[source] == nil {
		p, err := compilePattern(source, &l.patternBudget, &l.lookaheadBudget)
		if err != nil {
			return nil, err
		}
		l.patterns[source] = p
	}
	return l.patterns[source], nil
}

// role is the meaning of a value within a schema document.
type role int

const (
	roleSchema    role = iota // member names are keywords
	roleSchemaMap             // member names are arbitrary, and members are schemas
	roleData
)

func (r role) ofChild(name string) role {
	if r == roleData {
		return roleData
	}
	if r == roleSchema {
		switch name {
		case "enum", "const", "default", "examples":
			return roleData
		case "properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas":
			return roleSchemaMap
		}
	}
	return roleSchema
}

// place is the position of a value within a schema document.
type place struct {
	location string
	role     role
	depth    int
	idBytes  int // total length of the enclosing identifiers
}

// convert returns v in the compiler's representation.
func (l *loader) convert(v *value, at place) (any, error) {
	at.idBytes += len(schemaID(v))
	if err := l.charge(v, at); err != nil {
		return nil, err
	}

	switch v.kind {
	case typeNull:
		return nil, nil
	case typeBoolean:
		return v.text == "true", nil
	case typeString:
		return v.text, nil
	case typeInteger, typeFraction:
		if parseDecimal(v.text).sign == 0 { // zero can have any exponent
			return json.Number("0"), nil
		}
		return json.Number(v.text), nil
	}

	items := make([]any, len(v.children))
	valuesBefore := l.values
	containers := 0
	for i := range v.children {
		child := &v.children[i]
		item, err := l.convert(child, place{
			location: at.location + "/" + url.PathEscape(v.token(child)),
			role:     at.role.ofChild(child.name),
			depth:    at.depth + 1,
			idBytes:  at.idBytes,
		})
		if err != nil {
			return nil, err
		}
		items[i] = item
		if child.kind&(typeArray|typeObject) != 0 {
			containers++
		}
	}

	if v.kind == typeArray {
		if at.role == roleData || !slices.Contains([]string{"allOf", "anyOf", "oneOf"}, v.name) {
			// The metaschema's uniqueItems check can compare containers pairwise.
			l.cost += 4 * int64(containers) * int64(l.values-valuesBefore)
		}
		return items, l.checkCost()
	}

	object := make(map[string]any, len(items))
	for i, item := range items {
		object[v.children[i].name] = item
	}
	if at.role == roleSchema {
		l.adaptKeywords(v, object, at.location)
	}
	return object, nil
}

// charge counts v against the limits. It ignores the role, because a $ref can point to any value.
func (l *loader) charge(v *value, at place) error {
	l.values++

	// Metaschema validation builds a path for each value, and expands numbers to fractions. It can
	// repeat for every enclosing value that is a reference target.
	size := len(v.text) / bytesPerStep
	if v.kind&typeNumber != 0 {
		exponent := int(parseDecimal(v.text).exponent)
		size = len(v.text) + max(exponent, -exponent)/4
	}
	l.cost += int64((size + len(at.location) + at.idBytes) * (2 + at.depth))

	if v.kind&(typeObject|typeBoolean) != 0 {
		l.subschemas++
	}
	if v.kind == typeString {
		switch v.name {
		case "$ref", "$dynamicRef", "$recursiveRef":
			l.targets[v.text] = true
		case "$id", "id", "$anchor", "$dynamicAnchor":
			l.ids++
		}
	}

	switch {
	case l.subschemas > maxSubschemas:
		return fmt.Errorf("schema exceeds the limit of %d objects and booleans", maxSubschemas)
	case l.values > maxSchemaValues:
		return fmt.Errorf("schema exceeds the limit of %d values", maxSchemaValues)
	case at.depth > maxSchemaNesting:
		return fmt.Errorf("schema nesting exceeds the limit of %d levels", maxSchemaNesting)
	case len(at.location)+at.idBytes > maxLocationBytes:
		return fmt.Errorf("path %.100q exceeds the limit of %d bytes", displayURL(at.location), maxLocationBytes)
	}
	return l.checkCost()
}

// checkCost estimates the compile time. The compiler can copy its index of subschemas and
// identifiers for each reference target, and searches the identifiers for each subschema.
func (l *loader) checkCost() error {
	passes := int64(2*len(l.targets) + l.ids)
	indexSize := int64(l.subschemas + 4*l.ids)
	if l.cost+passes*indexSize > maxCompileCost {
		return errComplexity
	}
	return nil
}

// adaptKeywords applies the registry's conventions to object, the converted form of schema v.
func (l *loader) adaptKeywords(v *value, object map[string]any, location string) {
	for _, m := range v.children {
		switch {
		case m.name == "$schema" && m.kind == typeString && !knownDialect.MatchString(m.text):
			delete(object, m.name)
		case m.name == "$ref" && m.kind == typeString:
			// A reference name matches literally, regardless of the base URL.
			if name, fragment, _ := strings.Cut(m.text, "#"); name != "" && l.urls[name] != "" {
				object[m.name] = l.urls[name] + "#" + fragment
			}
		case m.name == "$dynamicAnchor" || m.name == "$recursiveAnchor":
			l.entryPoints = append(l.entryPoints, location)
		case m.kind == typeInteger && countKeyword.MatchString(m.name):
			// The compiler converts counts to int without checking for overflow.
			if parseDecimal(m.text).compare(parseDecimal(maxCount)) > 0 {
				object[m.name] = json.Number(maxCount)
			}
		}
	}
}
