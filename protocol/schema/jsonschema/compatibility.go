package jsonschema

import (
	"cmp"
	"fmt"
	"slices"
)

const (
	maxComparisonSteps = 8_000_000
	stepsPerPair       = 64 // also limits the number of memoized results
	maxProblems        = 20
)

// Incompatibilities returns up to 20 reasons why s cannot read data that conforms to writer, or nil
// if it can. Each reason names a rule and a path in s. lenient selects Confluent's LENIENT policy.
// Schemas whose comparison exceeds the step limit are reported as incompatible.
func (s *Schema) Incompatibilities(writer *Schema, lenient bool) []string {
	c := checker{lenient: lenient, results: map[pair]*result{}}
	c.budget = maxComparisonSteps
	found := c.compareNodes(writer.root, s.root)
	if c.budget < 0 {
		found = limitExceeded
	}

	var messages []string
	for _, p := range found {
		path := p.location
		if p.keyword != "" {
			path += "/" + p.keyword
		}
		if p.name != "" {
			path += "/" + pointerEscaper.Replace(p.name)
		}
		messages = append(messages, fmt.Sprintf("%s at %.500s: %s", p.rule, path, p.reason))
	}
	return messages
}

// problem is a violated rule. Its path consists of location and the optional keyword and name.
type problem struct{ rule, location, keyword, name, reason string }

type problems []*problem

var limitExceeded = problems{{
	rule: "CHECK_LIMIT_EXCEEDED", location: "#",
	reason: "the comparison exceeds the step limit; simplify the schemas or set the compatibility level to NONE",
}}

// checker holds the state of one comparison. In its methods, w is the writer and r is the reader.
type checker struct {
	matcher
	lenient    bool
	results    map[pair]*result
	compatible []pair // in order of completion
	depth      int
}

type pair struct{ writer, reader term }

type result struct {
	problems problems // nil while the comparison is in progress
	reused   bool
}

func (c *checker) report(rule string, r *node, keyword, name, reason string) problems {
	c.spend(16)
	return problems{{rule: rule, location: r.location, keyword: keyword, name: name, reason: reason}}
}

// add appends the problems that p does not contain yet, up to maxProblems.
func (p *problems) add(more problems) {
	for _, m := range more {
		if len(*p) < maxProblems && !slices.ContainsFunc(*p, func(q *problem) bool { return q == m || *q == *m }) {
			*p = append(*p, m)
		}
	}
}

func (c *checker) compareNodes(w, r *node) problems { return c.compare(term{node: w}, term{node: r}) }

// compare memoizes compareTerms. A recursive reference to a pair that is in progress is assumed to
// be compatible. If the assumption proves false, the successes that may depend on it are discarded.
func (c *checker) compare(w, r term) problems {
	if c.depth > maxRecursion {
		c.budget = -1
	}
	if !c.spend(4) {
		return limitExceeded
	}
	if r.node == nil || w.isFalse() {
		return nil
	}

	key := pair{writer: w, reader: r}
	if known := c.results[key]; known != nil {
		known.reused = true
		return known.problems
	}

	c.spend(stepsPerPair)
	current := &result{}
	start := len(c.compatible)
	c.results[key] = current
	c.depth++
	current.problems = c.compareTerms(w, r)
	c.depth--

	if current.problems == nil {
		c.compatible = append(c.compatible, key)
	} else if current.reused {
		for _, dependent := range c.compatible[start:] {
			delete(c.results, dependent)
		}
		c.compatible = c.compatible[:start]
	}
	return current.problems
}

// charge spends steps for a list of terms and returns the list.
func (c *checker) charge(terms []term) []term {
	c.spend(4 * len(terms))
	return terms
}

func (c *checker) compareTerms(w, r term) (found problems) {
	switch {
	case r.group == groupAll:
		for _, part := range c.charge(r.parts()) {
			found.add(c.compare(w, part))
		}
		return found
	case w.group == groupAll:
		return c.compareIntersection(w, r)
	case w.isUnion() && r.isUnion():
		return c.compareUnions(w, r)
	}

	if alternatives := c.charge(w.alternatives()); w.isUnion() || len(alternatives) > 1 {
		for _, alternative := range alternatives {
			found.add(c.compare(alternative, r))
		}
		return found
	}

	if r.isUnion() {
		return c.compareWithUnion(w, r)
	}
	if w.group != r.group {
		return c.reportAdded(r)
	}
	return c.compareKeywords(w, r)
}

// compareIntersection requires that one part of w is compatible with r.
func (c *checker) compareIntersection(w, r term) problems {
	var closest problems
	parts := c.charge(w.parts())
	for _, part := range parts {
		found := c.compare(part, r)
		if found == nil {
			return nil
		}
		atSameLocation := part.group == groupAll && part.location == r.location
		if closest == nil || part.group == r.group || atSameLocation {
			closest = found
		}
	}

	// An alternative of the reader can depend on several parts, such as a type and an enum.
	if r.isUnion() && len(parts) != 1 && c.compareWithUnion(w, r) == nil {
		return nil
	}

	if closest == nil {
		return c.reportAdded(r)
	}
	return closest
}

// reportAdded reports a constraint of the reader that has no counterpart in the writer.
func (c *checker) reportAdded(r term) problems {
	keyword := [...]string{
		groupType: "type", groupEnum: "enum", groupAnyOf: "anyOf", groupOneOf: "oneOf", groupNot: "not",
		groupCondition: "if", groupFalse: "",
	}[r.group]
	return c.report("TYPE_CHANGED", r.node, keyword, "", reasonAdded)
}

// compareWithUnion requires that w is compatible with one alternative of r.
func (c *checker) compareWithUnion(w, r term) problems {
	for _, alternative := range c.charge(r.alternatives()) {
		if c.compare(w, alternative) == nil {
			return nil
		}
	}
	return c.report("TYPE_CHANGED", r.node, "", "", "no alternative of the reader accepts the writer's values")
}

// compareUnions requires a separate compatible alternative of r for each alternative of w.
func (c *checker) compareUnions(w, r term) problems {
	m := matching{checker: c, writers: c.charge(w.alternatives()), readers: c.charge(r.alternatives())}

	if w.group == groupAnyOf && r.group == groupOneOf && len(m.writers) > 1 {
		return c.report("COMBINED_TYPE_CHANGED", r.node, "oneOf", "",
			"the writer's anyOf permits values that match several alternatives")
	}
	if len(m.writers) > len(m.readers) {
		return c.report("SUM_TYPE_NARROWED", r.node, "", "", "the reader has fewer alternatives than the writer")
	}

	m.assigned = make([]*term, len(m.readers))
	m.tried = make([]bool, len(m.readers))
	for i := range m.writers {
		clear(m.tried)
		if !m.assign(&m.writers[i]) {
			found := c.report("COMBINED_TYPE_SUBSCHEMAS_CHANGED", r.node, "", "",
				fmt.Sprintf("the reader has no counterpart for alternative %d of the writer", i))
			found.add(c.compare(m.writers[i], m.readers[slices.Index(m.assigned, nil)]))
			return found
		}
	}
	return nil
}

// matching is a bipartite matching between the alternatives of two unions.
type matching struct {
	*checker
	writers, readers []term
	assigned         []*term // by reader
	tried            []bool  // by reader, during one search for an augmenting path
}

// assign finds a reader for w. It tries unassigned readers before it reassigns other writers.
func (m *matching) assign(w *term) bool {
	if !m.spend(1 + len(m.readers)/16) {
		return false
	}

	for i, r := range m.readers {
		if m.assigned[i] == nil && m.compare(*w, r) == nil {
			m.assigned[i] = w
			return true
		}
	}

	for i, r := range m.readers {
		if m.assigned[i] != nil && !m.tried[i] && m.compare(*w, r) == nil {
			m.tried[i] = true
			if m.assign(m.assigned[i]) {
				m.assigned[i] = w
				return true
			}
		}
	}
	return false
}

// compareKeywords compares two terms of the same group. Like Confluent's registry, it does not
// compare conditions.
func (c *checker) compareKeywords(w, r term) problems {
	switch r.group {
	case groupEnum:
		return c.compareEnums(w.node, r.node)
	case groupNot:
		if c.compareNodes(r.not, w.not) != nil {
			return c.report("NOT_TYPE_EXTENDED", r.node, "not", "", "the reader excludes more values than the writer")
		}
	case groupType:
		return c.compareTypes(w, r)
	}
	return nil
}

// compareTypes compares two groupType terms, of which w has a single type.
func (c *checker) compareTypes(w, r term) problems {
	switch {
	case w.only&r.only == 0 && w.isBytes && r.isBytes: // Kafka Connect encodes decimals as strings or numbers
		return nil
	case w.only&r.only == 0:
		return c.report("TYPE_CHANGED", r.node, "", "", "the reader's type is "+cmp.Or(r.typeNames, "implicit")+
			", but the writer's type is "+cmp.Or(w.typeNames, "implicit"))
	case w.only&^r.only != 0:
		return c.report("TYPE_NARROWED", r.node, "", "", "the reader accepts only integers")
	case w.only&typeNumber != 0:
		return c.compareNumbers(w.node, r.node)
	case w.only == typeString:
		return c.compareStrings(w.node, r.node)
	case w.only == typeArray:
		return c.compareArrays(w.node, r.node)
	case w.only == typeObject:
		return c.compareObjects(w.node, r.node)
	}
	return nil
}
