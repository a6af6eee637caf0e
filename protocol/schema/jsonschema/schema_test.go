package jsonschema

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

const (
	draft4    = `"$schema":"http://json-schema.org/draft-04/schema#",`
	draft2019 = `"$schema":"https://json-schema.org/draft/2019-09/schema",`
	draft2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema",`
)

func mustParse(t testing.TB, text string) *Schema {
	t.Helper()
	s, err := Parse(text, nil)
	if err != nil {
		t.Fatalf("Parse(%.200s): %v", text, err)
	}
	return s
}

// list joins n copies of item, replacing @ with the index and @+ with the next index.
func list(n int, item string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.NewReplacer("@+", fmt.Sprint(i+1), "@", fmt.Sprint(i)).Replace(item)
	}
	return strings.Join(items, ",")
}

// exponential returns a schema with 2^60 paths to leaf.
func exponential(combinator, leaf string) string {
	return `{"$ref":"#/$defs/0","$defs":{"60":` + leaf + `,` +
		list(60, `"@":{"`+combinator+`":[{"$ref":"#/$defs/@+"},{"$ref":"#/$defs/@+"}]}`) + `}}`
}

func TestCanonicalAndNormalizedText(t *testing.T) {
	s := mustParse(t, ` { "title": "x", "title": "\u00e9<\/\n\u001f", "enum": [ 1.50, 1E2, {"b": [ ], "a": { }} ] } `)
	if want := `{"title":"é</\n\u001F","enum":[1.50,1E2,{"b":[],"a":{}}]}`; s.Canonical() != want {
		t.Errorf("Canonical = %s, want %s", s.Canonical(), want)
	}
	if want := `{"enum":[1.50,1E2,{"a":{},"b":[]}],"title":"é</\n\u001F"}`; s.Normalized() != want {
		t.Errorf("Normalized = %s, want %s", s.Normalized(), want)
	}
}

func TestParseErrors(t *testing.T) {
	file := filepath.Join(t.TempDir(), "schema.json")
	if err := os.WriteFile(file, []byte(`{}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ text, want string }{
		{`{} {}`, "invalid JSON"},
		{`[]`, "metaschema"},
		{`{"properties":{"b":{"type":"text"},"a":{"minLength":-1}}}`, "/properties/a/minLength"},
		{`{"pattern":"(a"}`, "missing closing )"},
		{`{"$ref":"#/absent"}`, "not found"},
		{`{"$ref":"http://127.0.0.1:1/a"}`, "cannot resolve $ref"},
		{`{"$ref":"file://` + filepath.ToSlash(file) + `"}`, "cannot resolve $ref"},
		{`{"maximum":1e999999999}`, "number exceeds"},
		{strings.Repeat(`{"not":`, 101) + `{}` + strings.Repeat(`}`, 101), "nesting exceeds"},
		{`{"allOf":[` + list(maxSubschemas, `{}`) + `]}`, "objects and booleans"},
		{`{"enum":[` + strings.Repeat("0,", maxSchemaValues) + `0]}`, "100000 values"},
		{`{"enum":[` + list(3000, `[@]`) + `]}`, "complexity limit"},
		{`{"$defs":{` + list(4000, `"@":{"$ref":"#/$defs/@+"}`) + `}}`, "complexity limit"},
		{`{"properties":{"` + strings.Repeat("a", 5000) + `":{}}}`, "4096 bytes"},
		{`{"pattern":"` + strings.Repeat("a{1000}", 300) + `"}`, "patterns exceed"},
		{`{"pattern":"(?i)` + strings.Repeat(`[B-\uffff]`, 100) + `"}`, "patterns exceed"},
	} {
		if _, err := Parse(tc.text, nil); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("Parse(%.80s) = %v, want %q", tc.text, err, tc.want)
		}
	}
}

func TestReferences(t *testing.T) {
	for _, tc := range []struct{ id, ref, name string }{
		{"", "price.json", "price.json"},
		{"", "./price.json", "price.json"},
		{"", "../amount.json", "../amount.json"},
		{"", "unit price#/allOf/0", "unit price"},
		{"urn:shop:order", "price.json", "price.json"},
		{"https://shop.test/v1/order", "price", "price"},
		{"https://shop.test/v1/order", "price", "https://shop.test/v1/price"},
		{"https://shop.test/v1/order", "https://shop.test/v1/price", "price"},
		{"", "https://other.test/price", "price"},
	} {
		s, err := Parse(fmt.Sprintf(`{"$id":%q,"items":{"$ref":%q}}`, tc.id, tc.ref), map[string]string{
			tc.name:       `{"$id":"https://other.test/price","allOf":[{"$ref":"amount.json"}]}`,
			"amount.json": `{"minimum":1}`,
		})
		if err != nil {
			t.Errorf("%v: %v", tc, err)
		} else if s.Validate([]byte(`[1]`)) != nil || s.Validate([]byte(`[0]`)) == nil {
			t.Errorf("%v: the referenced minimum is not applied", tc)
		}
	}
}

func TestLimitsAdmitLargeInputs(t *testing.T) {
	longtest.Require(t)
	for _, tc := range []struct{ schema, record string }{
		{`{"properties":{` + list(2000, `"p@":{"type":["string","null"]}`) + `}}`, `{` + list(2000, `"p@":"x"`) + `}`},
		{`{"oneOf":[` + list(2000, `{"const":@}`) + `]}`, `7`},
		{`{"items":{"oneOf":[` + list(250, `{"const":"@"}`) + `]}}`, `[` + list(5000, `"42"`) + `]`},
		{`{"uniqueItems":true,"items":{"minimum":0,"multipleOf":0.01}}`, `[` + list(50_000, `@`) + `]`},
		{`{"pattern":"^.{1,1000}$"}`, `"` + strings.Repeat("a", 1000) + `"`},
		{`{"pattern":"^([a-z]{4})*$"}`, `"` + strings.Repeat("a", 1<<20) + `"`},
		{`{"anyOf":[{"items":{"$ref":"#"}}]}`, strings.Repeat("[", maxNesting) + strings.Repeat("]", maxNesting)},
	} {
		s := mustParse(t, tc.schema)
		if err := s.Validate([]byte(tc.record)); err != nil {
			t.Errorf("%.60s: %v", tc.schema, err)
		}
		if found := s.Incompatibilities(s, false); found != nil {
			t.Errorf("%.60s: %v", tc.schema, found)
		}
	}
}
