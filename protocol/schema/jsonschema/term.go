package jsonschema

// term is a node or one group of its keywords. Splitting nodes into terms lets the compatibility
// checker treat every schema as an intersection, a union or a single constraint.
type term struct {
	*node
	group keywordGroup
	only  typeSet // for groupType, the types under consideration
}

type keywordGroup uint8

const (
	groupAll  keywordGroup = iota // the intersection of the other groups, allOf and references
	groupType                     // type and the keywords that apply to one type
	groupEnum
	groupAnyOf
	groupOneOf
	groupNot
	groupCondition
	groupFalse
)

// parts returns the terms whose intersection is n.
func (n *node) parts() []term {
	if n == nil {
		return nil
	}

	var parts []term
	if types := n.impliedTypes(); types != 0 {
		parts = append(parts, term{node: n, group: groupType, only: types})
	}

	for group, present := range [...]bool{
		groupEnum: n.enum != nil, groupAnyOf: n.anyOf != nil, groupOneOf: n.oneOf != nil, groupNot: n.not != nil,
		groupCondition: n.condition != nil, groupFalse: n.never,
	} {
		if present {
			parts = append(parts, term{node: n, group: keywordGroup(group)})
		}
	}

	if n.dynamicRef != nil {
		parts = append(parts, term{node: n.dynamicRef})
	}
	return append(parts, wholeTerms(n.allOf)...)
}

func wholeTerms(nodes []*node) []term {
	terms := make([]term, len(nodes))
	for i, n := range nodes {
		terms[i].node = n
	}
	return terms
}

func (t term) isUnion() bool { return t.group == groupAnyOf || t.group == groupOneOf }

// alternatives returns the branches of a union, or one term for each type of a groupType term.
func (t term) alternatives() []term {
	switch t.group {
	case groupAnyOf:
		return wholeTerms(t.anyOf)
	case groupOneOf:
		return wholeTerms(t.oneOf)
	}

	var terms []term
	for _, types := range distinctTypes {
		if t.only&types != 0 {
			terms = append(terms, term{node: t.node, group: groupType, only: t.only & types})
		}
	}
	return terms
}

// impliedTypes returns the declared types. Without a type keyword, it infers them from the other
// keywords, as Confluent's registry does.
func (n *node) impliedTypes() typeSet {
	types := n.types
	if types != 0 {
		return types
	}

	if n.length.isSet() || n.pattern != nil {
		types |= typeString
	}
	if n.hasNumberKeywords() {
		types |= typeNumber
	}
	if n.hasArrayKeywords() {
		types |= typeArray
	}
	if n.hasObjectKeywords() {
		types |= typeObject
	}
	return types
}

func (n *node) isFalse() bool { return n != nil && n.never }

func (n *node) hasNumberKeywords() bool {
	return n.multipleOf != nil || n.bounds != [len(boundKeywords)]*decimal{}
}

func (n *node) hasArrayKeywords() bool {
	return n.itemCount.isSet() || n.uniqueItems || n.prefixItems != nil || n.items != nil ||
		n.unevaluatedItems != nil || n.contains != nil
}

func (n *node) hasObjectKeywords() bool {
	return len(n.properties)+len(n.required)+len(n.patternProperties) > 0 ||
		len(n.dependentRequired)+len(n.dependentSchemas) > 0 || n.propertyCount.isSet() ||
		n.propertyNames != nil || n.additionalProperties != nil || n.unevaluatedProperties != nil
}
