package jsonschema

import (
	"errors"
	"fmt"
	"unicode/utf8"
)

// MaxSteps is the highest step limit of a validation. It corresponds to a few CPU seconds.
const MaxSteps = 1 << 28

const (
	// A step limit also limits the memory for the record's values and for memoized results.
	stepsPerValue    = MaxSteps / maxValues
	stepsPerMemoByte = 32

	bytesPerStep = 16   // cost of hashing or comparing text
	maxRecursion = 4096 // nested subschema evaluations or comparisons
)

// ErrStepLimit means that a validation ended without a result.
var ErrStepLimit = errors.New("validation exceeds the step limit; simplify the schema or send smaller records")

// ErrUnsupportedPattern means that a record violates no keyword, except possibly a pattern that
// cannot be evaluated.
var ErrUnsupportedPattern = errors.New("the pattern uses an unsupported feature, such as lookbehind or a " +
	"backreference; replace it or use the validation level id")

var errRecursionLimit = fmt.Errorf("validation exceeds the limit of %d nested subschemas; check for a $ref cycle",
	maxRecursion)

// Validate is ValidateWithin with the limit MaxSteps.
func (s *Schema) Validate(data []byte) error { return s.ValidateWithin(data, MaxSteps) }

// ValidateWithin checks that data is one JSON document that conforms to s. The error describes one
// violation, is ErrStepLimit or wraps ErrUnsupportedPattern. Besides copies of data, it uses about
// one byte per three steps.
func (s *Schema) ValidateWithin(data []byte, steps int) error {
	root, err := parser{maxValues: steps / stepsPerValue}.parse(data)
	if err == errTooManyValues && steps < MaxSteps {
		return ErrStepLimit
	}
	if err != nil {
		return err
	}

	e := evaluator{scope: new(dynamicScope), memo: memo{minSteps: minMemoSteps, freeBytes: steps / stepsPerMemoByte}}
	e.budget = budget(steps)
	valid := e.validate(s.root, root, nil)

	// The limits take precedence, because "not" inverts an aborted evaluation.
	if e.tooDeep {
		return errRecursionLimit
	}
	if e.budget < 0 {
		return ErrStepLimit
	}
	if valid && e.assumptions > 0 {
		return fmt.Errorf("cannot check pattern %.100q: %w", e.unsupported.source, ErrUnsupportedPattern)
	}
	if valid {
		return nil
	}

	f := e.failure
	pointer, _ := root.pointerTo(f.value)
	return fmt.Errorf("value at %.300q %s%.100s (schema %.300s)", "#"+pointer, f.reason, f.detail, f.node.location)
}

// evaluator holds the state of one validation.
//
// An unsupported pattern is assumed to match, so a failure is always certain but a success is not.
// Keywords that turn a success into a failure do so only if assumptions did not increase.
type evaluator struct {
	matcher
	memo        memo
	scope       *dynamicScope
	depth       int // of subschema evaluations
	tooDeep     bool
	assumptions int
	unsupported *pattern // of the most recent assumption
	failure     failure  // the most recent
	key         []byte
	keyOf       *value // the value that key encodes
}

// assume records that the result depends on an unsupported pattern.
func (e *evaluator) assume(p *pattern) {
	e.assumptions++
	e.unsupported = p
}

type failure struct {
	node           *node
	value          *value
	reason, detail string
}

// childSet marks the evaluated children of a value. It is nil unless an enclosing schema has
// unevaluatedProperties or unevaluatedItems.
type childSet []bool

func (s childSet) add(i int) {
	if s != nil {
		s[i] = true
	}
}

func (s childSet) addAll(other childSet) {
	for i, evaluated := range other {
		if evaluated {
			s.add(i)
		}
	}
}

func (e *evaluator) fail(n *node, v *value, reason, detail string) bool {
	e.failure = failure{node: n, value: v, reason: reason, detail: detail}
	return false
}

// validate reports whether v conforms to n. On success, it adds the evaluated children to outer.
func (e *evaluator) validate(n *node, v *value, outer childSet) (valid bool) {
	if e.depth > maxRecursion {
		e.tooDeep = true
		e.budget = -1
	}

	switch {
	case !e.spend(2):
		return false
	case n == nil:
		return true
	case n.never:
		return e.fail(n, v, "is not allowed", "")
	case n.types != 0 && n.types&v.kind == 0:
		return e.fail(n, v, "must have type ", n.typeNames)
	case n.enum != nil && !n.enum[string(e.equalityKey(v))]:
		return e.fail(n, v, "is not a permitted enum or const value", "")
	}

	enclosing := e.scope
	e.scope = enclosing.enter(n.resource, &e.budget)
	e.depth++
	if n.shared {
		valid = e.validateShared(n, v, outer)
	} else {
		valid = e.validateKeywords(n, v, outer)
	}
	e.depth--
	e.scope = enclosing
	return valid
}

// equalityKey returns an encoding of v that is valid until the next call.
func (e *evaluator) equalityKey(v *value) []byte {
	if e.keyOf != v {
		e.key = v.appendJSON(e.key[:0], equalityKey)
		e.keyOf = v
		e.spend(encodingSteps(v))
	}
	e.spend(len(e.key) / bytesPerStep)
	return e.key
}

func encodingSteps(v *value) int {
	steps := 4 + (len(v.name)+len(v.text))/4
	for i := range v.children {
		steps += encodingSteps(&v.children[i])
	}
	return steps
}

func (e *evaluator) validateKeywords(n *node, v *value, outer childSet) bool {
	unevaluated := n.unevaluatedItems
	if v.kind == typeObject {
		unevaluated = n.unevaluatedProperties
	}

	var seen childSet
	if (outer != nil || unevaluated != nil) && e.spend(len(v.children)) {
		seen = make(childSet, len(v.children))
	}

	if !e.validateByType(n, v, seen) || !e.validateAllOf(n, v, seen) || !e.validateAnyOf(n, v, seen) ||
		!e.validateOneOf(n, v, seen) || !e.validateConditions(n, v, seen) {
		return false
	}

	for i := 0; unevaluated != nil && i < len(seen); i++ {
		if !seen[i] && !e.validate(unevaluated, &v.children[i], nil) {
			return false
		}
		seen.add(i)
	}
	outer.addAll(seen)
	return true
}

func (e *evaluator) validateByType(n *node, v *value, seen childSet) bool {
	switch v.kind {
	case typeInteger, typeFraction:
		return e.validateNumber(n, v)
	case typeString:
		return e.validateString(n, v)
	case typeArray:
		return e.validateItems(n, v, seen) && e.validateContains(n, v, seen) && e.validateUnique(n, v)
	case typeObject:
		return e.validateObject(n, v, seen)
	}
	return true
}

func (e *evaluator) validateAllOf(n *node, v *value, seen childSet) bool {
	for _, part := range n.allOf {
		if !e.validate(part, v, seen) {
			return false
		}
	}

	if n.dynamicAnchor != "" && e.spend(1+len(n.dynamicAnchor)/bytesPerStep) {
		if target := e.scope.anchors[n.dynamicAnchor]; target != nil {
			return e.validate(target, v, seen)
		}
	}
	return n.dynamicRef == nil || e.validate(n.dynamicRef, v, seen)
}

// try is like validate, and also reports whether v conforms without assumptions about patterns.
func (e *evaluator) try(n *node, v *value, seen childSet) (possible, certain bool) {
	before := e.assumptions
	if !e.validate(n, v, seen) {
		e.assumptions = before
		return false, false
	}
	return true, e.assumptions == before
}

func (e *evaluator) validateAnyOf(n *node, v *value, seen childSet) bool {
	matched := len(n.anyOf) == 0
	for _, branch := range n.anyOf {
		matched = e.validate(branch, v, seen) || matched

		// While evaluated children are tracked, every matching branch contributes to them.
		isDecided := matched && seen == nil
		if isDecided || e.budget < 0 {
			break
		}
	}
	return matched || e.fail(n, v, "matches no alternative of ", "anyOf")
}

func (e *evaluator) validateOneOf(n *node, v *value, seen childSet) bool {
	matched := len(n.oneOf) == 0
	matchedCertainly := false
	for _, branch := range n.oneOf {
		possible, certain := e.try(branch, v, seen)
		if e.budget < 0 {
			return false
		}
		if certain && matchedCertainly {
			return e.fail(n, v, "matches several alternatives of ", "oneOf")
		}
		matched = matched || possible
		matchedCertainly = matchedCertainly || certain
	}
	return matched || e.fail(n, v, "matches no alternative of ", "oneOf")
}

func (e *evaluator) validateConditions(n *node, v *value, seen childSet) bool {
	if n.not != nil {
		if _, certain := e.try(n.not, v, nil); certain {
			return e.fail(n, v, "violates ", `"not"`)
		}
	}

	if n.condition == nil {
		return true
	}

	possible, certain := e.try(n.condition, v, seen)

	// If the condition holds only by an assumption about a pattern, either branch may apply.
	thenValid := possible && e.validate(n.then, v, seen)
	elseValid := !certain && e.validate(n.otherwise, v, seen)
	return thenValid || elseValid
}

func (e *evaluator) validateNumber(n *node, v *value) bool {
	if !n.hasNumberKeywords() {
		return true
	}

	e.spend(4 + len(v.text)/4)
	d := parseDecimal(v.text)
	for i, bound := range n.bounds {
		if bound == nil {
			continue
		}
		k := &boundKeywords[i]
		order := d.compare(*bound)
		if order == k.outside || (order == 0 && k.exclusive) {
			return e.fail(n, v, "violates ", k.keyword)
		}
	}

	return n.multipleOf == nil || d.isMultipleOf(*n.multipleOf, &e.budget) || e.fail(n, v, "violates ", "multipleOf")
}

// validateCount checks the keywords "min"+suffix and "max"+suffix.
func (e *evaluator) validateCount(n *node, v *value, count int, limits countRange, suffix string) bool {
	if limits.min != nil && count < *limits.min {
		return e.fail(n, v, "violates min", suffix)
	}
	return limits.max == nil || count <= *limits.max || e.fail(n, v, "violates max", suffix)
}

func (e *evaluator) validateString(n *node, v *value) bool {
	if n.length.isSet() {
		if !e.spend(len(v.text)/4) || !e.validateCount(n, v, utf8.RuneCountInString(v.text), n.length, "Length") {
			return false
		}
	}

	if n.pattern == nil {
		return true
	}
	if n.pattern.program == nil {
		e.assume(n.pattern)
		return true
	}
	return e.matches(n.pattern, v.text) || e.fail(n, v, "does not match pattern ", n.pattern.source)
}

func (e *evaluator) validateItems(n *node, v *value, seen childSet) bool {
	for i := range v.children {
		item := n.items
		if i < len(n.prefixItems) {
			item = n.prefixItems[i]
		}
		if item == nil {
			break
		}
		if !e.validate(item, &v.children[i], nil) {
			return false
		}
		seen.add(i)
	}
	return e.validateCount(n, v, len(v.children), n.itemCount, "Items")
}

func (e *evaluator) validateContains(n *node, v *value, seen childSet) bool {
	if n.contains == nil {
		return true
	}

	atLeast, atMost := 0, 0
	for i := 0; i < len(v.children) && e.budget >= 0; i++ {
		possible, certain := e.try(n.contains, &v.children[i], nil)
		if certain {
			atLeast++
		}
		if possible {
			atMost++
			if n.containsEvaluates {
				seen.add(i)
			}
		}
	}

	if atMost == 0 && n.containsCount.min == nil {
		return e.fail(n, v, "violates ", "contains")
	}
	return e.validateCount(n, v, atMost, countRange{min: n.containsCount.min}, "Contains") &&
		e.validateCount(n, v, atLeast, countRange{max: n.containsCount.max}, "Contains")
}

func (e *evaluator) validateUnique(n *node, v *value) bool {
	if !n.uniqueItems {
		return true
	}

	keys := map[string]bool{}
	for i := 0; i < len(v.children) && e.spend(16); i++ {
		keys[string(e.equalityKey(&v.children[i]))] = true
		if len(keys) == i { // the item added no key
			return e.fail(n, &v.children[i], "violates ", "uniqueItems")
		}
	}
	return true
}

func (e *evaluator) validateObject(n *node, v *value, seen childSet) bool {
	if !n.hasObjectKeywords() {
		return true
	}
	if !e.validateCount(n, v, len(v.children), n.propertyCount, "Properties") || !e.validateRequired(n, v, n.required) {
		return false
	}

	// Scalars come first, so that a tag rejects an alternative before it descends into the record.
	const containers = typeArray | typeObject
	return e.validateMembers(n, v, ^containers, seen) && e.validateMembers(n, v, containers, seen)
}

// validateMembers checks the members of v that have one of the given types.
func (e *evaluator) validateMembers(n *node, v *value, types typeSet, seen childSet) bool {
	for i := range v.children {
		if v.children[i].kind&types == 0 {
			e.spend(1)
			continue
		}

		name := v.children[i].name
		if !e.spend(2+len(name)/bytesPerStep) || !e.validateProperty(n, v, i, seen) ||
			!e.validateRequired(n, v, n.dependentRequired[name]) {
			return false
		}
		if dependent := n.dependentSchemas[name]; dependent != nil && !e.validate(dependent, v, seen) {
			return false
		}
		if n.propertyNames != nil && !e.validate(n.propertyNames, &value{kind: typeString, text: name}, nil) {
			return e.fail(n, &v.children[i], "violates ", "propertyNames")
		}
	}
	return true
}

func (e *evaluator) validateRequired(n *node, v *value, names []string) bool {
	for _, name := range names {
		if !e.spend(4+len(name)/bytesPerStep) || v.member(name) == nil {
			return e.fail(n, v, "lacks required property ", name)
		}
	}
	return true
}

func (e *evaluator) validateProperty(n *node, object *value, i int, seen childSet) bool {
	v := &object.children[i]
	property, declared := n.properties[v.name]
	if declared && !e.validate(property, v, nil) {
		return false
	}

	for _, p := range n.patternProperties {
		switch {
		case !e.spend(1):
			return false
		case p.pattern.program == nil:
			e.assume(p.pattern)
			declared = true
		case e.matches(p.pattern, v.name):
			if !e.validate(p.schema, v, nil) {
				return false
			}
			declared = true
		}
	}

	if declared || n.additionalProperties != nil {
		seen.add(i)
	}
	return declared || e.validate(n.additionalProperties, v, nil)
}
