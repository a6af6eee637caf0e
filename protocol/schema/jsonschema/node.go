package jsonschema

import (
	"cmp"
	"encoding/json"
	"maps"
	"math/big"
	"net/url"
	"slices"
	"strings"

	compiler "github.com/santhosh-tekuri/jsonschema/v6"
)

// node is a subschema. Nodes form a graph that can have cycles. A nil node accepts every value.
type node struct {
	location   string
	resource   *resource
	never      bool // the schema false
	shared     bool // several keywords can refer to the node
	hasDefault bool
	isBytes    bool    // has "connect.type": "bytes"
	types      typeSet // zero if unspecified
	typeNames  string
	enum       map[string]bool // equality keys that enum and const permit; nil if unspecified

	allOf, anyOf, oneOf             []*node // allOf includes the target of $ref
	not, condition, then, otherwise *node
	dynamicRef                      *node  // default target of $dynamicRef or $recursiveRef
	dynamicAnchor                   string // anchor that overrides dynamicRef, if any

	bounds     [len(boundKeywords)]*decimal
	multipleOf *decimal

	length  countRange
	pattern *pattern

	itemCount, containsCount          countRange
	uniqueItems                       bool
	prefixItems                       []*node
	items, unevaluatedItems, contains *node // items applies after prefixItems
	containsEvaluates                 bool  // contains affects unevaluatedItems

	propertyCount                               countRange
	required                                    []string // sorted
	properties                                  map[string]*node
	patternProperties                           []patternProperty
	dependentRequired                           map[string][]string // each list is sorted
	dependentSchemas                            map[string]*node
	propertyNames                               *node
	additionalProperties, unevaluatedProperties *node
}

// boundKeywords describes the elements of node.bounds.
var boundKeywords = [...]struct {
	keyword, added, tightened string
	outside                   int // result of comparing a rejected number with the bound
	exclusive                 bool
}{
	{keyword: "minimum", added: "MINIMUM_ADDED", tightened: "MINIMUM_INCREASED", outside: -1},
	{keyword: "maximum", added: "MAXIMUM_ADDED", tightened: "MAXIMUM_DECREASED", outside: 1},
	{
		keyword: "exclusiveMinimum", added: "EXCLUSIVE_MINIMUM_ADDED", tightened: "EXCLUSIVE_MINIMUM_INCREASED",
		outside: -1, exclusive: true,
	},
	{
		keyword: "exclusiveMaximum", added: "EXCLUSIVE_MAXIMUM_ADDED", tightened: "EXCLUSIVE_MAXIMUM_DECREASED",
		outside: 1, exclusive: true,
	},
}

// countRange is a pair of optional inclusive limits.
type countRange struct{ min, max *int }

func (r countRange) isSet() bool { return r != countRange{} }

type patternProperty struct {
	pattern *pattern
	schema  *node
}

// resource is a document or a subschema with its own $id.
type resource struct{ dynamicAnchors map[string]*node }

// recursiveAnchor represents $recursiveAnchor as a dynamic anchor. It is not a valid anchor name.
const recursiveAnchor = "#"

// Estimated memory, in bytes.
const (
	nodeBytes  = 640
	entryBytes = 48
)

// builder converts compiled schemas to nodes.
type builder struct {
	documents map[string]*value
	nodes     map[*compiler.Schema]*node
	resources map[*value]*resource
	bytes     int
	err       error
}

func (b *builder) build(s *compiler.Schema) *node {
	if s == nil {
		return nil
	}
	if n := b.nodes[s]; n != nil {
		n.shared = true
		return n
	}

	source, owner := b.locate(s.Location)
	n := &node{
		location:   displayURL(s.Location),
		resource:   owner,
		never:      s.Bool != nil && !*s.Bool,
		shared:     s.DynamicAnchor != "" || s.RecursiveAnchor,
		hasDefault: source.member("default") != nil,
		isBytes:    source.stringMember("connect.type") == "bytes",
	}

	// The node is registered before its children are built, because a reference can lead back to
	// it.
	b.nodes[s] = n
	b.bytes += nodeBytes + len(n.location)

	if s.Ref != nil {
		n.allOf = []*node{b.build(s.Ref)}
		if s.DraftVersion < 2019 { // these drafts ignore keywords next to $ref
			return n
		}
	}

	n.allOf = append(n.allOf, b.buildAll(s.AllOf)...)
	n.anyOf = b.buildAll(s.AnyOf)
	n.oneOf = b.buildAll(s.OneOf)
	n.not = b.build(s.Not)
	n.condition = b.build(s.If)
	n.then = b.build(s.Then)
	n.otherwise = b.build(s.Else)

	b.buildDynamic(n, s)
	b.buildScalar(n, s)
	if enum := source.member("enum"); enum != nil && len(enum.children) == 0 { // see repairLists
		n.enum = map[string]bool{}
	}
	b.buildArray(n, s)
	b.buildObject(n, s)
	return n
}

// locate returns the source of a subschema and its resource. Built-in metaschemas have no source.
func (b *builder) locate(location string) (*value, *resource) {
	document, pointer, _ := strings.Cut(location, "#")
	if b.documents[document] == nil {
		b.documents[document] = &value{kind: typeObject}
	}

	source := b.documents[document]
	owner := source
	pointer, _ = url.PathUnescape(pointer) // the compiler escaped it
	for _, token := range strings.Split(pointer, "/")[1:] {
		source = source.child(token)
		if source.stringMember("$id") != "" {
			owner = source
		}
	}

	if b.resources[owner] == nil {
		b.resources[owner] = &resource{dynamicAnchors: map[string]*node{}}
	}
	return source, b.resources[owner]
}

func (b *builder) buildAll(schemas []*compiler.Schema) []*node {
	var nodes []*node
	for _, s := range schemas {
		nodes = append(nodes, b.build(s))
	}
	return nodes
}

func (b *builder) buildMap(schemas map[string]*compiler.Schema) map[string]*node {
	nodes := make(map[string]*node, len(schemas))
	for _, name := range sortedKeys(schemas) {
		nodes[name] = b.build(schemas[name])
	}
	return nodes
}

// buildOptional converts a keyword that the compiler represents as nil, a bool or a schema.
func (b *builder) buildOptional(parent *node, keyword string, s any) *node {
	switch s := s.(type) {
	case bool:
		b.bytes += nodeBytes + len(parent.location)
		return &node{location: parent.location + "/" + keyword, resource: parent.resource, never: !s}
	case *compiler.Schema:
		return b.build(s)
	}
	return nil
}

func (b *builder) buildDynamic(n *node, s *compiler.Schema) {
	if s.DynamicAnchor != "" {
		n.resource.dynamicAnchors[s.DynamicAnchor] = n
	}
	if s.RecursiveAnchor && (s.ID != "" || strings.HasSuffix(s.Location, "#")) {
		n.resource.dynamicAnchors[recursiveAnchor] = n
	}

	if ref := s.DynamicRef; ref != nil {
		n.dynamicRef = b.build(ref.Ref)
		if ref.Anchor == ref.Ref.DynamicAnchor {
			n.dynamicAnchor = ref.Anchor
		}
	} else if ref := s.RecursiveRef; ref != nil {
		n.dynamicRef = b.build(ref)
		if ref.RecursiveAnchor {
			n.dynamicAnchor = recursiveAnchor
		}
	}
}

func (b *builder) buildScalar(n *node, s *compiler.Schema) {
	if s.Types != nil {
		names := s.Types.ToStrings()
		n.typeNames = strings.Join(names, " or ")
		for _, name := range names {
			n.types |= typesByName[name]
		}
	}

	if s.Enum != nil {
		n.enum = b.buildEnum(s.Enum.Values, nil)
	}
	if s.Const != nil {
		n.enum = b.buildEnum([]any{*s.Const}, n.enum)
	}

	for i, bound := range []*big.Rat{s.Minimum, s.Maximum, s.ExclusiveMinimum, s.ExclusiveMaximum} {
		n.bounds[i] = toDecimal(bound)
	}
	n.multipleOf = toDecimal(s.MultipleOf)
	n.length = countRange{min: s.MinLength, max: s.MaxLength}
	n.pattern, _ = s.Pattern.(*pattern)
}

// buildEnum returns the equality keys of values. If within is not nil, it returns the intersection.
func (b *builder) buildEnum(values []any, within map[string]bool) map[string]bool {
	encoded, encodeErr := json.Marshal(values)
	list, parseErr := parseJSON(encoded, true)
	b.err = cmp.Or(b.err, encodeErr, parseErr)
	if b.err != nil {
		return nil
	}

	b.bytes += len(encoded) + entryBytes*(len(values)+4)
	keys := make(map[string]bool, len(values))
	for _, v := range list.children {
		if key := string(v.appendJSON(nil, equalityKey)); within == nil || within[key] {
			keys[key] = true
		}
	}
	return keys
}

func toDecimal(r *big.Rat) *decimal {
	if r == nil {
		return nil
	}
	precision, _ := r.FloatPrec()
	d := parseDecimal(r.FloatString(precision))
	d.digits = strings.Clone(d.digits)
	return &d
}

func (b *builder) buildArray(n *node, s *compiler.Schema) {
	n.itemCount = countRange{min: s.MinItems, max: s.MaxItems}
	n.uniqueItems = s.UniqueItems
	n.contains = b.build(s.Contains)
	n.containsCount = countRange{min: s.MinContains, max: s.MaxContains}
	n.containsEvaluates = s.DraftVersion >= 2020
	n.unevaluatedItems = b.build(s.UnevaluatedItems)

	switch items := s.Items.(type) {
	case []*compiler.Schema:
		n.prefixItems = b.buildAll(items)
		n.items = b.buildOptional(n, "additionalItems", s.AdditionalItems)
	case *compiler.Schema:
		n.items = b.build(items)
	default:
		n.prefixItems = b.buildAll(s.PrefixItems)
		n.items = b.build(s.Items2020)
	}
}

func (b *builder) buildObject(n *node, s *compiler.Schema) {
	n.propertyCount = countRange{min: s.MinProperties, max: s.MaxProperties}
	n.required = b.buildNames(s.Required)
	n.properties = b.buildMap(s.Properties)
	n.propertyNames = b.build(s.PropertyNames)
	n.additionalProperties = b.buildOptional(n, "additionalProperties", s.AdditionalProperties)
	n.unevaluatedProperties = b.build(s.UnevaluatedProperties)

	bySource := func(x, y compiler.Regexp) int { return strings.Compare(x.String(), y.String()) }
	for _, p := range slices.SortedFunc(maps.Keys(s.PatternProperties), bySource) {
		schema := b.build(s.PatternProperties[p])
		n.patternProperties = append(n.patternProperties, patternProperty{pattern: p.(*pattern), schema: schema})
	}

	n.dependentSchemas = b.buildMap(s.DependentSchemas)
	n.dependentRequired = map[string][]string{}
	for name, names := range s.DependentRequired {
		n.dependentRequired[name] = b.buildNames(names)
	}
	for _, name := range sortedKeys(s.Dependencies) {
		switch dependency := s.Dependencies[name].(type) {
		case []string:
			n.dependentRequired[name] = b.buildNames(slices.Concat(n.dependentRequired[name], dependency))
		case *compiler.Schema:
			n.dependentSchemas[name] = cmp.Or(n.dependentSchemas[name], b.build(dependency))
		}
	}
}

func (b *builder) buildNames(names []string) []string {
	b.bytes += entryBytes * (1 + len(names))
	return slices.Sorted(slices.Values(names))
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
