package jsonschema

import (
	"slices"
	"strings"
	"testing"
)

const (
	closed      = `"additionalProperties":false`
	withA       = `"properties":{"a":{"type":"string"}}`
	withDefault = `"properties":{"a":{"type":"string","default":""}},"required":["a"]`
)

// compatibilityCases lists a part of the expected message for each direction; "" means compatible.
var compatibilityCases = []struct{ old, next, backward, forward string }{
	{`{"title":"a"}`, `true`, "", ""},
	{`{}`, `{"allOf":[false]}`, "TYPE_CHANGED", ""},
	{`{"type":"string"}`, `{"type":["null","string"]}`, "", "TYPE_CHANGED at #:"},
	{`{"type":"number"}`, `{"type":"integer"}`, "TYPE_NARROWED", ""},
	{`{"type":"string","connect.type":"bytes"}`, `{"type":"number","connect.type":"bytes"}`, "", ""},
	{`{"minimum":1}`, `{"maximum":1}`, "MAXIMUM_ADDED at #/maximum", "MINIMUM_ADDED"},
	{`{"exclusiveMinimum":1}`, `{"exclusiveMinimum":1.5}`, "EXCLUSIVE_MINIMUM_INCREASED", ""},
	{`{"multipleOf":0.1}`, `{"multipleOf":0.3}`, "MULTIPLE_OF_EXPANDED", ""},
	{`{"maxLength":3}`, `{"maxLength":2}`, "MAX_LENGTH_DECREASED", ""},
	{`{"minLength":3}`, `{"pattern":"a"}`, "PATTERN_ADDED", "MIN_LENGTH_ADDED"},
	{`{"pattern":"(?=a)"}`, `{"pattern":"(?=b)"}`, "PATTERN_CHANGED", "PATTERN_CHANGED"},
	{`{"enum":["a","b"]}`, `{"const":"a"}`, `ENUM_ARRAY_NARROWED at #/enum: the reader does not accept "b"`, ""},
	{`{"type":"array"}`, `{"uniqueItems":true}`, "UNIQUE_ITEMS_ADDED", ""},
	{`{"items":{"minItems":1}}`, `{"items":{"minItems":2}}`, "MIN_ITEMS_INCREASED at #/items/minItems", ""},
	{`{"items":[{}]}`, `{"items":[{},{"const":1}]}`, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL at #/items/1", ""},
	{`{"items":[{}],"additionalItems":false}`, `{` + draft2020 + `"prefixItems":[{},{}],"items":false}`,
		"", "ITEM_REMOVED_FROM_CLOSED"},
	{`{"type":"object"}`, `{` + withA + `}`, "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL at #/properties/a", ""},
	{`{"type":"object"}`, `{"properties":{"a":{}}}`, "", ""},
	{`{"type":"object"}`, `{` + closed + `}`, "ADDITIONAL_PROPERTIES_REMOVED", ""},
	{`{"type":"object"}`, `{` + draft2020 + `"unevaluatedProperties":false}`, "UNEVALUATED_PROPERTIES_REMOVED", ""},
	{`{` + closed + `}`, `{` + closed + `,` + withDefault + `}`, "", "PROPERTY_REMOVED_FROM_CLOSED"},
	{`{` + closed + `}`, `{"required":["a"],` + withA + `}`, "ADDED_TO_UNOPEN", "PROPERTY_REMOVED_FROM_CLOSED"},
	{`{` + withA + `}`, `{"required":["a"],` + withA + `}`, "REQUIRED_ATTRIBUTE_ADDED", ""},
	{`{` + withA + `}`, `{` + withDefault + `}`, "", ""},
	{`{"patternProperties":{"^a":{"maxLength":1}}}`, `{` + withA + `}`, "", "PROPERTY_REMOVED_NOT_COVERED"},
	{`{"additionalProperties":{"const":1}}`, `{` + withA + `}`, "ADDED_NOT_COVERED", "PROPERTIES_NARROWED"},
	{`{"dependencies":{"a":["b"]}}`, `{"dependencies":{"a":["c","b"]}}`, "DEPENDENCY_ARRAY_EXTENDED", ""},
	{`{"type":"object"}`, `{"dependencies":{"a":{"required":["b"]}}}`, "DEPENDENCY_SCHEMA_ADDED", ""},
	{`{"not":{"type":"integer"}}`, `{"not":{"type":"number"}}`, "NOT_TYPE_EXTENDED", ""},
	{`{"oneOf":[{"const":1}]}`, `{"oneOf":[{"const":2},{"const":1}]}`, "", "SUM_TYPE_NARROWED"},
	{`{"oneOf":[{"const":1},{"const":2}]}`, `{"anyOf":[{},{"const":1}]}`, "", "COMBINED_TYPE_CHANGED"},
	{`{"anyOf":[{"const":1},{"const":2}]}`, `{"anyOf":[{},{"const":1}]}`, "", "SUBSCHEMAS_CHANGED"},
	{`{"type":"string","const":"a"}`, `{"oneOf":[{"type":"null"},{"type":"string","const":"a"}]}`, "", "TYPE_CHANGED"},
	{`{"allOf":[{"minimum":1},{"maximum":2}]}`, `{"maximum":2}`, "", "MINIMUM_ADDED at #/allOf/0/minimum"},
	{`{"items":{"$ref":"#"}}`, `{"items":{"maxItems":1,"items":{"$ref":"#"}}}`, "MAX_ITEMS_ADDED", ""},
	{exponential("allOf", `{"maximum":2}`), exponential("allOf", `{"maximum":1}`), "at #/$defs/60/maximum", ""},

	// Property a compares Y while X is assumed to be compatible. Property b must not reuse that
	// result.
	{`{"properties":{"a":{"$ref":"#/X"},"b":{"$ref":"#/Y"}},` +
		`"X":{"items":{"$ref":"#/Y"}},"Y":{"items":{"$ref":"#/X"}}}`,
		`{"properties":{"a":{"anyOf":[{"$ref":"#/X"},{}]},"b":{"$ref":"#/Y"}},` +
			`"X":{"items":{"$ref":"#/Y"},"maxItems":1},"Y":{"items":{"$ref":"#/X"}}}`,
		"MAX_ITEMS_ADDED at #/X", "TYPE_CHANGED"},
}

func checkCompatibility(t *testing.T, writer, reader string, lenient bool, want string) {
	t.Helper()
	got := strings.Join(mustParse(t, reader).Incompatibilities(mustParse(t, writer), lenient), "\n")
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("writer %.200s, reader %.200s: got %q, want %q", writer, reader, got, want)
	}
}

func TestCompatibility(t *testing.T) {
	for _, tc := range compatibilityCases {
		checkCompatibility(t, tc.old, tc.next, false, tc.backward)
		checkCompatibility(t, tc.next, tc.old, false, tc.forward)
	}
}

func TestCompatibilityLenient(t *testing.T) {
	for _, tc := range []struct{ writer, reader, want string }{
		{`"type":"object"`, withA, ""},
		{`"type":"object"`, withDefault, ""},
		{withA, closed, ""},
		{`"type":"object"`, withA + `,"required":["a"]`, "REQUIRED_PROPERTY_ADDED_TO_OPEN"},
		{withA, `"properties":{"a":{"type":"null"}}`, "TYPE_CHANGED at #/properties/a"},
		{withA, `"additionalProperties":{"type":"null"}`, "NOT_COVERED"},
	} {
		checkCompatibility(t, "{"+tc.writer+"}", "{"+tc.reader+"}", true, tc.want)
	}
}

func TestCompatibilityStepLimitFailsClosed(t *testing.T) {
	// The schemas are compatible, but each part of the reader matches only the writer's last part.
	writer := `{"allOf":[` + list(500, `{"maximum":@}`) + `,{"minimum":500}]}`
	checkCompatibility(t, writer, `{"allOf":[`+list(500, `{"minimum":@}`)+`]}`, false, "CHECK_LIMIT_EXCEEDED")
}

func FuzzCompatibility(f *testing.F) {
	for _, tc := range compatibilityCases {
		f.Add(tc.old, tc.next)
	}
	f.Fuzz(func(t *testing.T, writer, reader string) {
		w, writerErr := Parse(writer, nil)
		r, readerErr := Parse(reader, nil)
		if writerErr != nil || readerErr != nil {
			return
		}
		violatesRule := func(found []string) bool { return found != nil && !strings.HasPrefix(found[0], "CHECK_LIMIT") }
		normalized := mustParse(t, r.Normalized())
		if found := r.Incompatibilities(normalized, false); violatesRule(found) {
			t.Fatalf("schema is incompatible with itself: %v", found)
		}
		strict := r.Incompatibilities(w, false)
		if again := normalized.Incompatibilities(w, false); !slices.Equal(strict, again) {
			t.Fatalf("result changed from %v to %v", strict, again)
		}
		if found := r.Incompatibilities(w, true); strict == nil && violatesRule(found) {
			t.Fatalf("only LENIENT rejects the change: %v", found)
		}
	})
}
