package schema

import (
	"fmt"
	"strings"
	"testing"
)

const (
	proto3       = `syntax="proto3";`
	proto3Sample = `syntax = "proto3";
package shop;

import "google/type/money.proto";
import "confluent/meta.proto";

option java_package = "shop";

message Order {
  reserved 9;

  google.type.Money total = 2 [(confluent.field_meta) = { tags: [ "A", "B" ] }];
  optional string note = 1 [(undefined) = 1];
  repeated fixed32 counts = 3;

  oneof kind {
    Order parent = 4;
    Line line = 5;
  }

  message Line {
    int32 pieces = 1;
  }
}
message Another {
}
`
	proto2Sample = `import "google/protobuf/descriptor.proto";
		extend google.protobuf.FieldOptions { optional string label = 5000; }
		message M { enum E { B = 1; A = 0; } required E e = 1 [default = A, (label) = "x"];
			optional group G = 2 { optional string s = 1; } extensions 10 to 20; }`
	mapSample = proto3 + `message M { message A { int32 a = 1; } map<string,A> z = 2; message B { int32 b = 1; }
		map<int32,B> y = 1; }`
	shadowSample = proto3 + `message M { message T {} .T t = 1; } message T { int32 outer = 1; }`
)

func TestProtobufText(t *testing.T) {
	p := mustParse(t, "PROTOBUF", strings.ReplaceAll(proto3Sample, "\n", " /* comment */ "))
	expectText(t, p.Canonical(), proto3Sample)
	for _, text := range []string{proto3Sample, proto2Sample, mapSample, shadowSample} {
		p := mustParse(t, "PROTOBUF", text)
		expectText(t, mustParse(t, "PROTOBUF", mustFormat(t, p, "serialized")).Canonical(), p.Canonical())
	}
	expectText(t, mustParse(t, "PROTOBUF", proto3+`message M { M b = 2; bool a = 1; }`).Normalized(),
		"syntax = \"proto3\";\n\nmessage M {\n  bool a = 1;\n  .M b = 2;\n}\n")
	expectText(t, mustParse(t, "PROTOBUF", proto3+`message M { repeated AEntry a = 1;
		message AEntry { option map_entry = true; optional string key = 1; bool value = 2; } }`).Canonical(),
		mustParse(t, "PROTOBUF", proto3+`message M { map<string,bool> a = 1; }`).Canonical())
	text := mustFormat(t, mustParse(t, "PROTOBUF", proto2Sample), "ignore_extensions")
	if strings.Contains(text, "exten") || !strings.Contains(text, "[default = A]") {
		t.Errorf("unexpected text without extensions:\n%s", text)
	}
}

func TestProtobufLiteralsReadableByWire(t *testing.T) {
	const text = `syntax = "proto2";

message M {
  optional double d = 1 [default = 1e10];
  optional string s = 2 [default = "\"1e+10 - \\u00A0` + "\u00a0" + `"];
  optional bool b = 3 [(undefined) = { min : -1 }];
}
`
	expectText(t, mustParse(t, "PROTOBUF", text+" ").Canonical(), text)
}

func TestProtobufPrintingPreservesMeaning(t *testing.T) {
	for _, c := range []struct{ schema, data, want string }{
		{mapSample, "\x04\x00\x00\x08\x01", `{"a":1}`},
		{mapSample, "\x04\x00\x02\x08\x01", `{"b":1}`},
		{proto3 + "message M { M M = 1; }", "\x00\x0a\x00", `{"M":{}}`},
		{shadowSample, "\x00\x0a\x02\x08\x01", `{"t":{"outer":1}}`},
	} {
		p := mustParse(t, "PROTOBUF", c.schema)
		for _, text := range []string{p.Canonical(), p.Normalized()} {
			got, err := mustParse(t, "PROTOBUF", text).ToJSON([]byte(c.data))
			expectError(t, text, err, "")
			expectText(t, string(got), c.want)
		}
	}
}

func TestProtobufReferences(t *testing.T) {
	references := []Source{
		{"google/protobuf/empty.proto", proto3 + `package google.protobuf; message Empty {}`},
		{"google/type/date.proto", proto3 + `package google.type; message Date { int32 year = 1; }`},
	}
	for _, r := range references {
		mustParse(t, "PROTOBUF", r.Text)
	}
	for i := len(references); i < MaxReferences; i++ {
		references = append(references, Source{fmt.Sprint(i), fmt.Sprintf(`import %q; import %q; message M%d {}`,
			references[i-1].Name, references[i-2].Name, i)})
	}
	text := fmt.Sprintf(`import "%d";`, MaxReferences-1)
	mustParse(t, "PROTOBUF", text, references...)
	_, err := Parse("PROTOBUF", text, append(references, Source{}))
	expectError(t, "too many references", err, "more than")
}

func TestProtobufCompatibility(t *testing.T) {
	parse := func(body string) *Parsed {
		return mustParse(t, "PROTOBUF", `message M {`+body+`} message N {} enum E { Z = 0; }`)
	}
	const a, b, both = "optional int32 a = 1;", "optional int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }"
	for _, c := range []struct{ reader, writer, want string }{
		{b, a, ""},
		{"optional E renamed = 1;", a, ""},
		{"optional sint32 a = 1;", a, "FIELD_SCALAR_KIND_CHANGED at M.a"},
		{"optional N a = 1;", a, "FIELD_KIND_CHANGED"},
		{"optional N a = 1;", "optional M a = 1;", "FIELD_NAMED_TYPE_CHANGED"},
		{"repeated int32 a = 1;", a, "FIELD_NUMERIC_LABEL_CHANGED"},
		{"repeated bytes a = 1;", "optional string a = 1;", ""},
		{"required int32 a = 1;", "", "REQUIRED_FIELD_ADDED"},
		{"", "required int32 a = 1;", "REQUIRED_FIELD_REMOVED"},
		{"", "message I {}", "MESSAGE_REMOVED at M.I"},
		{"map<string,M> b = 1;", "map<string,M> a = 1;", ""},
		{"map<string,bool> a = 1;", "map<string,float> a = 1;", "FIELD_SCALAR_KIND_CHANGED"},
		{both, a, ""},
		{both, "oneof renamed { int32 a = 1; int32 b = 2; }", ""},
		{both, a + b, "MULTIPLE_FIELDS_MOVED_TO_ONEOF at M.o"},
		{both, a + "oneof o { int32 b = 2; }", "FIELD_MOVED_TO_EXISTING_ONEOF"},
		{"oneof o { int32 a = 1; }", both, "ONEOF_FIELD_REMOVED at M.b"},
	} {
		expectIncompatibility(t, parse(c.reader), parse(c.writer), c.want)
	}
	importing := func(body string) *Parsed {
		return mustParse(t, "PROTOBUF", proto3+`import "i"; message M { I I = 1; }`, Source{"i", "message I {" + body + "}"})
	}
	expectIncompatibility(t, importing(a), importing("optional float a = 1;"), "at I.a")
	expectIncompatibility(t, parse(a), mustParse(t, "PROTOBUF", "package p;"), "PACKAGE_CHANGED")
	expectIncompatibility(t, parse(a), mustParse(t, "AVRO", avroEnum), "SCHEMA_TYPE_CHANGED")
}

func TestProtobufValidate(t *testing.T) {
	for _, c := range []struct{ schema, data, want string }{
		{proto3Sample, "\x00\x0a\x01a\x1a\x041234\x1d1234\x78\x01", ""},
		{proto3Sample, "", "indexes"},
		{proto3Sample, "\x02\x04", "no message"},
		{proto3Sample, "\x00\x00", "tag"},
		{proto3Sample, "\x00\x08\x01", "wire type"},
		{proto3Sample, "\x00\x0a\x01\xff", "UTF-8"},
		{proto3Sample, "\x00\x1a\x03123", "truncated"},
		{proto3Sample, "\x00\x2a\x01\x08", "shop.Order.Line.pieces"},
		{proto2Sample, "\x00\x08\x01\x13\x0a\x01\xff\x14", ""},
		{proto2Sample, "\x00\x08\x01\x13", "tag"},
		{`edition="2023"; message M { M m = 1 [features.message_encoding = DELIMITED]; }`, "\x00\x0b\x0c", ""},
		{proto2Sample, "\x00", "required field M.e"},
		{proto3 + "message M { M m = 1; }", "\x00" + nestedMessage(200), "too deep"},
	} {
		expectError(t, c.data, mustParse(t, "PROTOBUF", c.schema).Validate([]byte(c.data)), c.want)
	}
}
