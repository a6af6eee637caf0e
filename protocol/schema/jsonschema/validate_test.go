package jsonschema

import (
	"bytes"
	"errors"
	"regexp"
	"strings"
	"testing"

	compiler "github.com/santhosh-tekuri/jsonschema/v6"
)

var validationCases = []struct{ schema, valid, invalid, want string }{
	{`true`, `null`, `nul`, "invalid JSON"},
	{`{}`, `"é"`, "\"\xff\"", "UTF-8"},
	{`{}`, `{"a":1,"b":1}`, `{"a":1,"\u0061":1}`, "duplicate property"},
	{`{}`, `1e308`, `1e999999999`, "number exceeds"},
	{`{"type":"integer"}`, `1.20e1`, `1.25e1`, "must have type integer"},
	{`{"enum":[{"a":10,"b":0}]}`, `{"b":-0.0,"a":1e1}`, `{"a":1,"b":0}`, "enum"},
	{`{"enum":[1,2],"const":2}`, `2`, `1`, "const"},
	{`{"maximum":9007199254740992}`, `9007199254740992`, `9007199254740993`, "maximum"},
	{`{` + draft4 + `"minimum":-2,"exclusiveMinimum":true}`, `-1.99`, `-2`, "exclusiveMinimum"},
	{`{"multipleOf":0.08}`, `1e300`, `0.12`, "multipleOf"},
	{`{"maxLength":2,"format":"date"}`, `"éé"`, `"abc"`, "maxLength"},
	{`{"minLength":1,"maxLength":18446744073709551615}`, `"a"`, `""`, "minLength"},
	{`{"$schema":"urn:unknown","pattern":"^\\u0041+$"}`, `"AA"`, `"AB"`, "pattern"},
	{`{"items":[{}],"additionalItems":false}`, `[1]`, `[1,2]`, `"#/1" is not allowed`},
	{`{"uniqueItems":true}`, `[1,"1",[1]]`, `[[1],[1.0]]`, "uniqueItems"},
	{`{"contains":{"const":1}}`, `[0,1]`, `[0]`, "contains"},
	{`{` + draft2019 + `"contains":{"const":1},"maxContains":1}`, `[0,1]`, `[1,1]`, "maxContains"},
	{`{"properties":{"a/b":{"required":["c"]}}}`, `{}`, `{"a/b":{}}`, `"#/a~1b" lacks required property c`},
	{`{"patternProperties":{"^x":{}},"additionalProperties":false}`, `{"xa":1}`, `{"ax":1}`, "not allowed"},
	{`{"propertyNames":{"maxLength":1}}`, `{"a":1}`, `{"ab":1}`, "propertyNames"},
	{`{"dependencies":{"a":["b"]}}`, `{"b":1}`, `{"a":1}`, "property b"},
	{`{"dependencies":{"a":{"minProperties":2}}}`, `{"b":1}`, `{"a":1}`, "minProperties"},
	{`{"anyOf":[{"const":1},{"const":2}]}`, `2`, `3`, "no alternative"},
	{`{"oneOf":[{"minimum":1},{"maximum":2}]}`, `3`, `2`, "several alternatives"},
	{`{"not":{"const":1}}`, `2`, `1`, `"not"`},
	{`{"if":{"minimum":5},"then":{"const":6},"else":{"const":1}}`, `6`, `2`, "#/else"},
	{`{"$ref":"#/$defs/a","const":9,"$defs":{"a":{"minimum":1}}}`, `1`, `0`, "minimum"},
	{`{` + draft2020 + `"$ref":"#/$defs/a","const":9,"$defs":{"a":{}}}`, `9`, `1`, "const"},
	{`{` + draft2020 + `"allOf":[{"prefixItems":[{}]}],"unevaluatedItems":false}`, `[1]`, `[1,2]`, "unevaluated"},
	{`{` + draft2019 + `"anyOf":[{},{"properties":{"a":{"const":1}}}],"unevaluatedProperties":false}`,
		`{"a":1}`, `{"a":2}`, "unevaluated"},
	{`{` + draft2020 + `"$ref":"urn:list","$defs":{"item":{"$dynamicAnchor":"T","minimum":1},` +
		`"list":{"$id":"urn:list","$dynamicAnchor":"T","items":{"$dynamicRef":"#T"}}}}`, `[1]`, `[0]`, "minimum"},
	{`{` + draft2019 + `"$recursiveAnchor":true,"minimum":1,"$ref":"urn:list","$defs":{` +
		`"list":{"$id":"urn:list","$recursiveAnchor":true,"items":{"$recursiveRef":"#"}}}}`, `[1]`, `[0]`, "minimum"},
	// A failed alternative evaluates no properties.
	{`{` + draft2019 + `"anyOf":[{"properties":{"b":{}}},{"unevaluatedProperties":{"const":1}}],` +
		`"unevaluatedProperties":false}`, `{"a":1,"b":1}`, `{"a":1,"b":2}`, "unevaluated"},

	{`{"pattern":"^(?!a)"}`, `"b"`, `"a"`, "does not match pattern"},
	{`{"patternProperties":{"^(?!x-)":false}}`, `{"x-a":1}`, `{"a":1}`, "not allowed"},
}

// A record that reaches an unsupported pattern is never valid, and the other keywords still apply.
func TestValidateReportsUnsupportedPattern(t *testing.T) {
	for _, tc := range []struct{ schema, undecided, invalid, want string }{
		{`{"pattern":"(?<!a)b","minLength":1}`, `"a"`, `""`, "minLength"},
		{`{"not":{"pattern":"(?<=a)b"}}`, `"c"`, `1`, `"not"`},
		{`{"oneOf":[{"pattern":"(a)\\1"},{"pattern":"b"}]}`, `"b"`, `1`, "several"},
		{`{"if":{"pattern":"(?<=a)"},"then":false}`, `"b"`, `1`, "#/then"},
		{`{"patternProperties":{"a{2000}":false},"type":"object"}`, `{"a":1}`, `1`, "type"},
		{`{"pattern":"(?=a)[(?=]","type":"string"}`, `"P"`, `1`, "type"},
		{`{"pattern":"(?=` + strings.Repeat("a{1000}", 300) + `)","type":"string"}`, `"a"`, `1`, "type"},
	} {
		s := mustParse(t, tc.schema)
		if err := s.Validate([]byte(tc.undecided)); !errors.Is(err, ErrUnsupportedPattern) {
			t.Errorf("%.80s with %s: got %v, want an unsupported pattern", tc.schema, tc.undecided, err)
		}
		if err := s.Validate([]byte(tc.invalid)); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%.80s with %s: got %v, want %q", tc.schema, tc.invalid, err, tc.want)
		}
	}

	if err := mustParse(t, `{"properties":{"a":{"pattern":"(?<=a)"}}}`).Validate([]byte(`{"b":""}`)); err != nil {
		t.Errorf("a record that does not reach the pattern: %v", err)
	}
}

func TestValidate(t *testing.T) {
	for _, tc := range validationCases {
		s := mustParse(t, tc.schema)
		if err := s.Validate([]byte(tc.valid)); err != nil {
			t.Errorf("%s rejects %s: %v", tc.schema, tc.valid, err)
		}
		if err := s.Validate([]byte(tc.invalid)); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s with %s: got %v, want %q", tc.schema, tc.invalid, err, tc.want)
		}
	}
}

func TestValidateLimits(t *testing.T) {
	nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	for _, tc := range []struct{ schema, record, want string }{
		{exponential("anyOf", `false`), `1`, "no alternative"},
		{`{"not":{"$ref":"#"}}`, `1`, "$ref cycle"},
		{`{"$ref":"#"}`, `"` + strings.Repeat("a", 1<<20) + `"`, "$ref cycle"},
		{`{"oneOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}]}`, nested(100), "no alternative"},
		{`{}`, nested(maxNesting + 1), "nesting exceeds"},
		{`{}`, `[` + strings.Repeat("0,", maxValues) + `0]`, "values"},
	} {
		err := mustParse(t, tc.schema).Validate([]byte(tc.record))
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%.80s: got %v, want %q", tc.schema, err, tc.want)
		}
	}
}

// taggedTree is a recursive union whose tag sorts after its children.
func taggedTree(header, tag, recursion string) string {
	return `{` + header + `"oneOf":[` +
		list(12, `{"properties":{"type":{"const":`+tag+`},"children":{"items":`+recursion+`}}}`) + `]}`
}

func TestValidateAcceptsCostlyRecords(t *testing.T) {
	chain := func(tag string) string {
		return strings.Repeat(`{"type":`+tag+`,"children":[`, 100) + strings.Repeat(`]}`, 100)
	}
	const ref = `{"$ref":"#"}`
	for name, tc := range map[string]struct{ schema, record string }{
		"scalar tag":  {taggedTree("", `@`, ref), chain(`1`)},
		"nested tag":  {taggedTree("", `[@]`, ref), chain(`[1]`)},
		"full memo":   {taggedTree("", `[@]`, ref), `{"type":[1],"children":[` + list(20, chain(`[1]`)) + `]}`},
		"unevaluated": {taggedTree(draft2020+`"unevaluatedProperties":false,`, `[@]`, ref), chain(`[1]`)},
		"dynamic":     {taggedTree(draft2020+`"$dynamicAnchor":"T",`, `[@]`, `{"$dynamicRef":"#T"}`), chain(`[1]`)},
		"allOf":       {exponential("allOf", `{"uniqueItems":true}`), `[` + list(5000, `@`) + `]`},
		"wide union":  {`{"items":{"oneOf":[` + list(500, `{"const":@}`) + `]}}`, `[` + list(500, `1`) + `]`},
		"pattern":     {`{"pattern":"a{1000}$"}`, `"` + strings.Repeat("a", 1000) + `"`},
	} {
		s := mustParse(t, tc.schema)
		if err := s.ValidateWithin([]byte(tc.record), MaxSteps/32); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if err := s.ValidateWithin([]byte(tc.record), 1000); err != ErrStepLimit {
			t.Errorf("%s: got %v within 1,000 steps, want the step limit", name, err)
		}
	}
}

func TestValidateMemoPreservesContext(t *testing.T) {
	const a = `{"$ref":"#/$defs/a"}`
	listOf := func(kind string) string {
		return `{"$id":"urn:` + kind + `","$ref":"urn:list","$defs":{"t":{"$dynamicAnchor":"T","type":"` + kind + `"}}}`
	}
	record := []byte(`[` + list(minMemoSteps, `"x"`) + `,1]`)
	for name, tc := range map[string]struct{ keywords, definition, want string }{
		"evaluated items": {
			`"allOf":[` + a + `,` + list(2, `{"allOf":[`+a+`],"unevaluatedItems":false}`) + `]`, `{"items":{}}`, "",
		},
		"assumption": {`"allOf":[` + a + `],"not":` + a, `{"items":{"pattern":"(?<=y)"}}`, "unsupported"},
		"failure": {
			`"allOf":[{"anyOf":[` + a + `,false,true]},` + a + `]`, `{"items":{"type":"string"}}`, "must have type string",
		},
		"dynamic scope": {
			`"allOf":[` + listOf("string") + `,` + listOf("null") + `]`,
			`{"$id":"urn:list","$dynamicAnchor":"T","contains":{"$dynamicRef":"#T"}}`, "contains",
		},
	} {
		err := mustParse(t, `{`+draft2020+tc.keywords+`,"$defs":{"a":`+tc.definition+`}}`).Validate(record)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}
}

// FuzzValidate checks the canonical text and compares validation with the library's validator.
func FuzzValidate(f *testing.F) {
	for _, tc := range validationCases {
		f.Add(tc.schema, []byte(tc.valid))
		f.Add(tc.schema, []byte(tc.invalid))
	}
	// The library asserts formats, applies const next to $ref in draft 7 and mishandles large numbers.
	differs := regexp.MustCompile(`format|\$ref|\$schema":"http://json-schema.org/schema|\d{19}|\d[eE]\+?\d\d`)
	f.Fuzz(func(t *testing.T, text string, record []byte) {
		s, err := Parse(text, nil)
		if err != nil {
			return
		}
		if again := mustParse(t, s.Canonical()); again.canonical != s.canonical || again.normalized != s.normalized {
			t.Fatalf("text changed from %s to %s", s.canonical, again.canonical)
		}
		got := s.Validate(record)
		if _, err := parseJSON(record, false); err != nil || got == ErrStepLimit || got == errRecursionLimit {
			return
		}
		if differs.MatchString(s.canonical) || hugeExponent.Match(record) {
			return
		}
		document, schemaErr := compiler.UnmarshalJSON(strings.NewReader(text))
		instance, recordErr := compiler.UnmarshalJSON(bytes.NewReader(record))
		c := compiler.NewCompiler()
		c.DefaultDraft(compiler.Draft7)
		c.UseLoader(nil)
		if err := errors.Join(schemaErr, recordErr, c.AddResource(rootURL, document)); err != nil {
			t.Fatal(err)
		}
		if reference, err := c.Compile(rootURL); err == nil {
			if want := reference.Validate(instance); (got == nil) != (want == nil) {
				t.Fatalf("got %v, want %v", got, want)
			}
		}
	})
}

var hugeExponent = regexp.MustCompile(`[eE][-+]?\d{5}`)

// FuzzPattern compares the matcher with package regexp.
func FuzzPattern(f *testing.F) {
	for _, source := range []string{``, `^a.c$`, `(?i)\bB+|é{2,3}`, `(?ms)^(a*)*.$`, `[^\d]\pL?\z`} {
		for _, text := range []string{"", "abc", "a\nc", "1 b", "éé"} {
			f.Add(source, text)
		}
	}
	f.Fuzz(func(t *testing.T, source, text string) {
		m := matcher{budget: maxPatternCost}
		p, err := compilePattern(source, &m.budget, new(budget))
		if err != nil || p.program == nil || strings.Contains(source, `\u`) {
			return
		}
		if got := m.matches(p, text); m.budget >= 0 && got != regexp.MustCompile(source).MatchString(text) {
			t.Fatalf("%q on %q: got %v", source, text, got)
		}
	})
}
