package jsonschema

import "maps"

const (
	// minMemoSteps is the cost below which repeating an evaluation is cheaper than storing it.
	minMemoSteps = 128
	// memoEntryBytes is the estimated memory of a stored result, without its child set.
	memoEntryBytes = 192
	// stepsPerBinding is charged for each entry of a dynamic scope, and so bounds their memory.
	stepsPerBinding = 4096
)

// memo stores the results of subschemas that several paths reach, so that a validation evaluates
// each of them once per value.
type memo struct {
	results   map[memoKey]memoResult
	minSteps  budget // cheaper results are not stored
	freeBytes int
}

type memoKey struct {
	node           *node
	value          *value
	scope          *dynamicScope
	tracksChildren bool
}

type memoResult struct {
	valid, assumed bool
	failure        failure
	evaluated      childSet
	steps          budget
}

// add stores a result. A full memo discards the results that are cheapest to compute again.
func (m *memo) add(key memoKey, r memoResult) {
	if r.steps < m.minSteps {
		return
	}

	if m.results == nil {
		m.results = map[memoKey]memoResult{}
	}
	m.results[key] = r
	m.freeBytes -= memoEntryBytes + len(r.evaluated)

	for m.freeBytes < 0 && len(m.results) > 0 {
		m.minSteps *= 2
		for key, r := range m.results {
			if r.steps < m.minSteps {
				delete(m.results, key)
				m.freeBytes += memoEntryBytes + len(r.evaluated)
			}
		}
	}
}

// validateShared is like validateKeywords, but reuses an earlier result.
func (e *evaluator) validateShared(n *node, v *value, outer childSet) bool {
	key := memoKey{node: n, value: v, scope: e.scope, tracksChildren: outer != nil}
	r, known := e.memo.results[key]
	e.spend(2 + len(outer))
	if !known {
		if outer != nil {
			r.evaluated = make(childSet, len(outer))
		}
		steps := e.budget
		assumptions := e.assumptions
		r.valid = e.validateKeywords(n, v, r.evaluated)
		r.assumed = e.assumptions != assumptions
		r.failure = e.failure
		r.steps = steps - e.budget
		e.memo.add(key, r)
	}

	if r.assumed {
		e.assumptions++
	}
	if !r.valid {
		e.failure = r.failure
		return false
	}
	outer.addAll(r.evaluated)
	return true
}

// dynamicScope binds each dynamic anchor to the outermost enclosing resource that defines it.
// Evaluations that bind the same anchors in the same order share a scope, and thus their results.
type dynamicScope struct {
	anchors map[string]*node
	inner   map[*resource]*dynamicScope // results of enter
}

// enter returns the scope within r.
func (s *dynamicScope) enter(r *resource, b *budget) *dynamicScope {
	if len(r.dynamicAnchors) == 0 {
		return s
	}
	if inner := s.inner[r]; inner != nil {
		return inner
	}

	inner := &dynamicScope{anchors: maps.Clone(r.dynamicAnchors)}

	// The enclosing scope's anchors replace those of r, because the outermost definition applies.
	maps.Copy(inner.anchors, s.anchors)
	for name := range inner.anchors {
		b.spend(stepsPerBinding + len(name)/bytesPerStep)
	}
	if len(inner.anchors) == len(s.anchors) {
		inner = s
	}

	if s.inner == nil {
		s.inner = map[*resource]*dynamicScope{}
	}
	s.inner[r] = inner
	return inner
}
