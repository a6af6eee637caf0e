package schema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func avroRecord(name string, fields ...string) string {
	return `{"type":"record","name":"` + name + `","fields":[` + strings.Join(fields, ",") + `]}`
}

// field returns an Avro field. Further attributes can follow the type.
func field(name, typ string) string { return `{"name":"` + name + `","type":` + typ + `}` }

const (
	avroEnum   = `{"type":"enum","name":"E","symbols":["A","B"]}`
	avroSample = `{"z":1, "aliases":["n.Y","X"], "a":2.50, "doc":"<é>\n", "name":"n.R", "type":"record", "fields":[
		{"default":null, "order":"ascending", "type":["null","n.R"], "name":"next"},
		{"name":"m", "type":{"values":{"type":"int"}, "type":"map"}}]}`
)

func TestAvroText(t *testing.T) {
	const start = `{"type":"record","name":"R","namespace":"n","doc":"<é>\n","fields":[` +
		`{"name":"next","type":["null","R"],"default":null},{"name":"m","type":{"type":"map","values":"int"}}],`
	p := mustParse(t, "AVRO", avroSample)
	expectText(t, p.Canonical(), start+`"z":1,"a":2.50,"aliases":["Y","X"]}`)
	expectText(t, p.Normalized(), start+`"a":2.50,"z":1,"aliases":["X","Y"]}`)

	text := avroRecord("R", field("a", `"E"`), field("b", `"E"`))
	p = mustParse(t, "AVRO", text, Source{"E", avroEnum}, Source{"S", avroRecord("S", field("e", avroEnum))})
	expectText(t, p.Canonical(), text)
	expectText(t, mustFormat(t, p, "resolved"), strings.Replace(text, `"E"`, avroEnum, 1))
	expectText(t, mustFormat(t, p, "serialized"), "")
	_, err := Parse("AVRO", avroRecord("E"), []Source{{"E", avroEnum}})
	expectError(t, "redefinition", err, "different definition")
}

func TestAvroInvalidDefaultStillDecodes(t *testing.T) {
	got, err := mustParse(t, "AVRO", avroRecord("my-db.R", field("a", `"int","default":null`))).ToJSON([]byte{2})
	expectError(t, "ToJSON", err, "")
	expectText(t, string(got), `{"a":1}`)
}

func TestAvroCompatibility(t *testing.T) {
	base := avroRecord("R", field("a", `"int"`))
	for _, c := range []struct{ reader, writer, want string }{
		{`"double"`, `["int","long","float"]`, ""},
		{`["null","bytes"]`, `"string"`, ""},
		{`"int"`, `["null","int"]`, "TYPE_MISMATCH"},
		{`["null","int"]`, `"long"`, "MISSING_UNION_BRANCH"},
		{`{"type":"map","values":"int"}`, `{"type":"map","values":"long"}`, "TYPE_MISMATCH"},
		{avroRecord("other.R"), base, ""},
		{avroRecord("S"), base, "NAME_MISMATCH"},
		{`["null",{"type":"record","name":"S","aliases":["R"],"fields":[]}]`, base, ""},
		{base, avroRecord("R"), "READER_FIELD_MISSING_DEFAULT_VALUE at R.a"},
		{avroRecord("R", field("b", `"int","default":1`)), base, ""},
		{avroRecord("R", field("b", `"long","aliases":["a"]`)), base, ""},
		{avroRecord("R", field("b", `"string","aliases":["a"]`)), base, "TYPE_MISMATCH at R.b"},
		{`{"type":"enum","name":"E","symbols":["A"]}`, avroEnum, "MISSING_ENUM_SYMBOLS at E"},
		{`{"type":"enum","name":"E","symbols":["A"],"default":"A"}`, avroEnum, ""},
		{`{"type":"fixed","name":"F","size":1}`, `{"type":"fixed","name":"F","size":2}`, "FIXED_SIZE_MISMATCH"},
		{avroSample, avroSample, ""},
	} {
		expectIncompatibility(t, mustParse(t, "AVRO", c.reader), mustParse(t, "AVRO", c.writer), c.want)
		err := avro.CheckCompatibility(avro.MustParse(c.writer), avro.MustParse(c.reader))
		if (err == nil) != (c.want == "") {
			t.Errorf("%v: the Avro library disagrees: %v", c, err)
		}
	}
}

func TestAvroDecimalCompatibility(t *testing.T) {
	const (
		tenTwo   = `,"logicalType":"decimal","precision":10,"scale":2`
		mismatch = "DECIMAL_MISMATCH"
	)
	for _, shape := range []string{
		`{"type":"bytes"%s}`, `{"type":"fixed","name":"F","size":16%s}`, `["null",{"type":"bytes"%s}]`,
		avroRecord("R", field("a", `{"type":"array","items":{"type":"bytes"%s}}`)),
	} {
		for _, c := range []struct{ reader, writer, want string }{
			{tenTwo, tenTwo, ""},
			{`,"logicalType":"decimal","precision":10,"scale":4`, tenTwo, mismatch},
			{`,"logicalType":"decimal","precision":10`, tenTwo, mismatch},
			{`,"logicalType":"decimal","precision":9,"scale":2`, tenTwo, mismatch},
			{`,"logicalType":"decimal","precision":11,"scale":2`, tenTwo, ""},
			{`,"logicalType":"decimal","precision":1,"scale":4`, tenTwo, ""}, // invalid
			{``, tenTwo, ""},
			{tenTwo, ``, ""},
		} {
			reader := mustParse(t, "AVRO", fmt.Sprintf(shape, c.reader))
			expectIncompatibility(t, reader, mustParse(t, "AVRO", fmt.Sprintf(shape, c.writer)), c.want)
		}
	}
}

func TestAvroValidate(t *testing.T) {
	for _, c := range []struct{ schema, data, want string }{
		{avroSample, "\x00\x02\x02k\x02\x00", ""},
		{avroSample, "\x00\x01\x06\x02k\x02\x00", ""},
		{avroSample, "\x00\x01\x08\x02k\x02\x00", "declares 4"},
		{avroSample, "\x00\x02\x02\xff\x02\x00", "n.R.m: string is not valid UTF-8"},
		{avroSample, "\x04", "n.R.next: union index"},
		{avroSample, "\x00\x00\x00", "trailing"},
		{avroSample, strings.Repeat("\x02", 5000), "too deep"},
		{avroEnum, "\x04", "enum index"},
		{`"boolean"`, "\x02", "boolean"},
		{`"int"`, "\x80\x80\x80\x80\x10", "out of range"},
		{`"double"`, "1234567", "truncated"},
		{`"bytes"`, "raw", ""},
		{`{"type":"array","items":"null"}`, "\xfe\xff\xff\xff\x0f\x00", ""},
	} {
		expectError(t, c.schema, mustParse(t, "AVRO", c.schema).Validate([]byte(c.data)), c.want)
	}
}

func TestAvroExponentialSchema(t *testing.T) {
	text := avroRecord("R0")
	for i := range 60 {
		text = avroRecord(fmt.Sprint("R", i+1),
			field("a", text+`,"default":{}`), field("b", fmt.Sprintf(`"R%d","default":{}`, i)))
	}
	p := mustParse(t, "AVRO", text)
	expectIncompatibility(t, p, p, "")
	expectError(t, "Validate", p.Validate(nil), "")
	_, err := p.ToJSON(nil)
	expectError(t, "ToJSON", err, "MiB")
}

func TestAvroFromJSONAppliesDefaults(t *testing.T) {
	text := avroRecord("R", field("s", avroRecord("S", field("a", `"int","default":1`))+`,"default":{}`))
	got, err := mustParse(t, "AVRO", text).FromJSON([]byte("{}"))
	expectError(t, "FromJSON", err, "")
	expectText(t, string(got), "\x02")
}

func TestAvroCheckLimit(t *testing.T) {
	union := func(namespace string) *Parsed {
		var branches []string
		for i := range 2000 {
			branches = append(branches, avroRecord(fmt.Sprint(namespace, ".R", i)))
		}
		return mustParse(t, "AVRO", "["+strings.Join(branches, ",")+"]")
	}
	expectIncompatibility(t, union("a"), union("a"), "")
	expectIncompatibility(t, union("a"), union("b"), "CHECK_LIMIT_EXCEEDED")
}

func TestAvroFromJSONLimitsExpansionOfDefaults(t *testing.T) {
	longtest.Require(t)
	const size = 64 << 10
	for _, kind := range []string{`"string"`, `"bytes"`, fmt.Sprintf(`{"type":"fixed","name":"x","size":%d}`, size)} {
		field := `{"name":"f","type":` + kind + `,"default":"` + strings.Repeat("x", size) + `"}`
		s, err := Parse("AVRO", `{"type":"array","items":`+avroRecord("r", field)+`}`, nil)
		if err != nil {
			t.Fatal(err)
		}
		for count, fits := range map[int]bool{maxDecodedBytes/size - 1: true, maxDecodedBytes/size + 1: false} {
			if _, err := s.FromJSON([]byte("[" + strings.Repeat("{},", count-1) + "{}]")); (err == nil) != fits {
				t.Errorf("%d defaults of type %s: got error %v, want success: %t", count, kind, err, fits)
			}
		}
	}
}
