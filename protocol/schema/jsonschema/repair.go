package jsonschema

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// subschemaKeywords have a schema or an array of schemas as their value.
var subschemaKeywords = []string{
	"allOf", "anyOf", "oneOf", "not", "if", "then", "else", "items", "prefixItems", "additionalItems", "contains",
	"unevaluatedItems", "additionalProperties", "unevaluatedProperties", "propertyNames", "contentSchema",
}

// repairer removes the metaschema violations that Confluent's registry accepts from the compiler's
// input. The stored text retains them.
type repairer struct {
	idKeyword   string
	refHidesID  bool            // the draft ignores the keywords next to $ref
	identifiers map[string]bool // absolute
}

// repairDocument modifies converted, the compiler's form of the document at a URL.
func repairDocument(document *value, converted any, location string) {
	dialect := knownDialect.FindString(document.stringMember("$schema"))
	r := repairer{
		idKeyword: "$id", refHidesID: !strings.Contains(dialect, "/draft/"), identifiers: map[string]bool{},
	}
	if strings.Contains(dialect, "draft-04") {
		r.idKeyword = "id"
	}
	r.repair(document, converted, location)
}

// repair visits a schema or an array of schemas.
func (r repairer) repair(v *value, converted any, base string) {
	items, _ := converted.([]any)
	for i, item := range items {
		r.repair(&v.children[i], item, base)
	}

	object, ok := converted.(map[string]any)
	if !ok {
		return
	}
	base = r.repairID(object, base)
	repairLists(v, object)

	for _, m := range inSourceOrder(v) {
		if slices.Contains(subschemaKeywords, m.name) {
			r.repair(&m, object[m.name], base)
		} else if schemas, ok := object[m.name].(map[string]any); ok && roleSchema.ofChild(m.name) == roleSchemaMap {
			for _, schema := range inSourceOrder(&m) {
				r.repair(&schema, schemas[schema.name], base)
			}
		}
	}
}

func inSourceOrder(v *value) []value {
	return slices.SortedFunc(slices.Values(v.children), func(a, b value) int {
		return cmp.Compare(a.position, b.position)
	})
}

// repairID removes a pointer from the identifier of a schema, and ensures that a repeated
// identifier selects its first schema. It returns the base URL within the schema.
func (r repairer) repairID(object map[string]any, base string) string {
	id, ok := object[r.idKeyword].(string)
	isHidden := r.refHidesID && object["$ref"] != nil
	if !ok || isHidden {
		return base
	}

	id, anchor, _ := strings.Cut(id, "#")
	if id != "" {
		if r.identifiers[resolveURL(base, id)] { // A query does not affect relative references.
			id += "?" + strconv.Itoa(len(r.identifiers))
		}
		base = resolveURL(base, id)
		r.identifiers[base] = true
	}

	if strings.HasPrefix(anchor, "/") || r.identifiers[base+"#"+anchor] {
		anchor = ""
	}
	r.identifiers[base+"#"+anchor] = true
	object[r.idKeyword] = id + "#" + anchor
	return base
}

// repairLists removes repeated items, empty lists and the annotation "examples" unless it is a
// list. The builder restores an empty enum, which accepts no value.
func repairLists(v *value, object map[string]any) {
	if _, ok := object["examples"].([]any); !ok {
		delete(object, "examples")
	}

	for _, keyword := range []string{"enum", "required"} {
		items, ok := object[keyword].([]any)
		if !ok {
			continue
		}

		var distinct []any
		seen := map[string]bool{}
		for i, item := range v.member(keyword).children {
			if key := string(item.appendJSON(nil, equalityKey)); !seen[key] {
				seen[key] = true
				distinct = append(distinct, items[i])
			}
		}

		object[keyword] = distinct
		if distinct == nil {
			delete(object, keyword)
		}
	}
}
