package schema

import (
	"fmt"
	"strings"
	"testing"
)

func TestAvroAcceptsJavaExtensions(t *testing.T) {
	const decimal = `{"type":"fixed","name":"D","size":1,"logicalType":"decimal","precision":2}`
	pair := func(a, b string) string { return avroRecord("n.R", field("a", a), field("b", b)) }
	documented := strings.Replace(avroEnum, "{", `{"doc":"http://a /* b */",`, 1)
	for text, plain := range map[string]string{
		"/* \" */ // it's\n" + pair(documented, `/**/"E"`) + "//": pair(documented, `"E"`),
		pair(`"E"`, avroEnum): pair(avroEnum, `"E"`),
		pair(`["n.D","R"]`, `{"type":"array","items":`+decimal+"}"): pair("["+decimal+`,"R"]`,
			`{"type":"array","items":"D"}`),
		pair(avroEnum, documented): pair(avroEnum, `"E"`),
	} {
		got, want := mustParse(t, "AVRO", text), mustParse(t, "AVRO", plain)
		expectText(t, got.Canonical(), want.Canonical())
		if got.identity() != want.identity() {
			t.Errorf("%s does not match %s", text, plain)
		}
	}
	chain := []string{}
	for i := range maxJSONDepth {
		chain = append(chain, avroRecord(fmt.Sprint("R", i), field("a", fmt.Sprintf(`"R%d"`, (i+1)%maxJSONDepth))))
	}
	for text, want := range map[string]string{
		`"int" /*`:                               "invalid JSON",
		pair(avroEnum, avroRecord("E")):          "different definition",
		pair(`"other.E"`, avroEnum):              "unknown type",
		pair(`"E"`, `"int","default":`+avroEnum): "unknown type",
		`["E",` + avroEnum + "]":                 "twice",
		"[" + strings.Join(chain, ",") + "]":     "too deep",
	} {
		_, err := Parse("AVRO", text, nil)
		expectError(t, text, err, want)
	}
}

func TestAvroCheckDefaults(t *testing.T) {
	check := func(typ, value, want string) {
		t.Helper()
		text := avroRecord("R", field("f", typ+`,"default":`+value))
		expectError(t, text, mustParse(t, "AVRO", text).CheckDefaults(), want)
		expectError(t, text, mustParse(t, "AVRO", `["R"]`, Source{"R", text}).CheckDefaults(), "")
	}
	for _, c := range []struct{ typ, valid, invalid string }{
		{`"string"`, `""`, "null"},
		{`"null"`, "null", `"null"`},
		{`"boolean"`, "false", "0"},
		{`"int"`, "2147483647", "2147483648"},
		{`"long"`, "2147483648", "1.0"},
		{`"double"`, `"NaN"`, `""`},
		{avroEnum, `"A"`, "0"},
		{`["null","int"]`, "1", `{"int":1}`},
		{`{"type":"array","items":"int"}`, "[1]", "[1,null]"},
		{`{"type":"map","values":"int"}`, `{"a":1}`, `{"a":[]}`},
		{avroRecord("S", field("a", `"int"`), field("b", `"int","default":1`)), `{"a":1}`, `{"b":1}`},
	} {
		check(c.typ, c.valid, "")
		check(c.typ, c.invalid, "field R.f is not a value")
	}
	check(`["R",`+avroRecord("S", field("f", `["R","S"]`))+"]",
		strings.Repeat(`{"f":`, 60)+"1"+strings.Repeat("}", 60), "too complex")
}
