package jsonschema

import "testing"

func TestParseAcceptsHarmlessViolations(t *testing.T) {
	for _, c := range []struct{ schema, valid, invalid string }{
		{`{"enum":["a",1,"a",1.0]}`, `1`, `"b"`},
		{`{"items":{"enum":[]}}`, `[]`, `[1]`},
		{`{"anyOf":[{"required":["a","b","a"]}]}`, `{"a":1,"b":1}`, `{"a":1}`},
		{`{` + draft4 + `"type":"object","required":[]}`, `{}`, `1`},
		{`{"examples":"x","properties":{"examples":{"type":"string"}}}`, `{"examples":""}`, `{"examples":1}`},
		{`{"const":{"enum":[1,1]},"examples":{}}`, `{"enum":[1,1]}`, `{"enum":[1]}`},
		{`{` + draft2019 + `"items":{"$id":"#/items","$ref":"#/$defs/a"},"$defs":{"a":{"const":1}}}`, `[1]`, `[2]`},
		{`{"properties":{"z":{"$id":"x","const":1},"a":{"$id":"x","const":2}},"items":{"$ref":"x"}}`, `[1]`, `[2]`},
		{`{` + draft4 + `"items":[{"id":"#x","enum":[1]},{"id":"#x"},{"$ref":"#x"}]}`, `[1,2,1]`, `[1,2,2]`},
		{`{"$id":"http://a/b","items":{"$id":"b","not":{"$ref":"#/definitions/c"},"definitions":{"c":{"const":1}}}}`,
			`[2]`, `[1]`},
		{`{"$id":"urn:a","items":{"$id":"urn:a","const":1}}`, `[1]`, `[2]`},
		{`{"pattern":"^[\\uD800\\uDC00-\\udbff\\udfff]$"}`, `"\ud83d\ude00"`, `"a"`},
	} {
		s, err := Parse(c.schema, nil)
		if err != nil {
			t.Errorf("%s: %v", c.schema, err)
			continue
		}
		if s.Canonical() != c.schema {
			t.Errorf("Canonical = %s, want %s", s.Canonical(), c.schema)
		}
		if err := s.Validate([]byte(c.valid)); err != nil || s.Validate([]byte(c.invalid)) == nil {
			t.Errorf("%s must accept %s and reject %s (error: %v)", c.schema, c.valid, c.invalid, err)
		}
	}
}
