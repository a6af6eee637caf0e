package jsonschema

import (
	"errors"
	"fmt"
	"slices"

	compiler "github.com/santhosh-tekuri/jsonschema/v6"
)

// Schema is a parsed JSON Schema. It is immutable and safe for concurrent use.
type Schema struct {
	root                  *node
	canonical, normalized string
	bytes                 int
}

// Parse compiles a schema. The default dialect is draft 7. references maps the names of all direct
// and transitive references to their text; Parse never reads a file or the network. The caller
// must limit the total length of the texts.
//
// If a schema has several unresolvable references, it is unspecified which one the error names.
func Parse(text string, references map[string]string) (*Schema, error) {
	document, err := parseJSON([]byte(text), true)
	if err != nil {
		return nil, err
	}
	l, err := newLoader(document, references)
	if err != nil {
		return nil, err
	}

	c := compiler.NewCompiler()
	c.DefaultDraft(compiler.Draft7)
	c.UseLoader(l)
	c.UseRegexpEngine(l.compilePattern)

	b := builder{documents: l.documents, nodes: map[*compiler.Schema]*node{}, resources: map[*value]*resource{}}
	s := &Schema{}
	for i := 0; i < len(l.entryPoints); i++ { // loading a document can add entry points
		compiled, err := c.Compile(l.entryPoints[i])
		if l.patternBudget < 0 {
			return nil, errPatternLimit
		}
		if err != nil {
			return nil, summarize(err)
		}
		if n := b.build(compiled); i == 0 {
			s.root = n
		}
	}
	if b.err != nil {
		return nil, b.err
	}

	s.canonical = string(document.appendJSON(nil, sourceOrder))
	s.normalized = string(document.appendJSON(nil, sortedOrder))
	s.bytes = 3*len(text) + b.bytes + 48*int(2*maxPatternCost-l.patternBudget-l.lookaheadBudget)
	for _, reference := range references {
		s.bytes += len(reference)
	}
	return s, nil
}

// summarize reduces a compiler error to one cause of limited length.
func summarize(err error) error {
	if e, ok := errors.AsType[*compiler.LoadURLError](err); ok {
		return e.Err
	}
	if e, ok := errors.AsType[*compiler.SchemaValidationError](err); ok {
		if cause, ok := errors.AsType[*compiler.ValidationError](e.Err); ok {
			return fmt.Errorf("schema %.200q violates its metaschema %.500s", displayURL(e.URL), firstCause(cause))
		}
	}
	return fmt.Errorf("%.500s", displayURL(err.Error()))
}

// firstCause selects a leaf error by location, because the compiler reports errors in map order.
func firstCause(e *compiler.ValidationError) *compiler.ValidationError {
	first := e
	for i, cause := range e.Causes {
		if leaf := firstCause(cause); i == 0 || slices.Compare(leaf.InstanceLocation, first.InstanceLocation) < 0 {
			first = leaf
		}
	}
	return first
}

// Canonical returns the schema without whitespace. Key order and number spelling are preserved.
func (s *Schema) Canonical() string { return s.canonical }

// Normalized returns the canonical text with the keys of every object sorted.
func (s *Schema) Normalized() string { return s.normalized }

// Identity returns the canonical and normalized texts with one spelling per number.
func (s *Schema) Identity() (plain, normalized string) {
	document, err := parseJSON([]byte(s.canonical), true)
	if err != nil {
		return s.canonical, s.normalized
	}
	return string(document.appendJSON(nil, orderedKey)), string(document.appendJSON(nil, equalityKey))
}

// Bytes returns the estimated memory that s retains.
func (s *Schema) Bytes() int { return s.bytes }
