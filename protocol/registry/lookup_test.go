package registry

import (
	"errors"
	"strings"
	"testing"
)

func (l *testLog) lookUp(c Command) (*Version, error) {
	return l.Lookup(c.Subject, c.Schema, Search{Filter: Live, Normalize: c.Normalize, Client: c.Client}, l.env.Formats)
}

// expectLookup looks up the schema of a registration. An ID of 0 stands for SchemaNotFound.
func (l *testLog) expectLookup(id int32, c Command) {
	l.t.Helper()
	v, err := l.lookUp(c)
	if e, _ := errors.AsType[*Error](err); valueOf(v).ID != id || err != nil && valueOf(e).Code != SchemaNotFound {
		l.t.Errorf("got ID %d and error %v, want ID %d for\n%s", valueOf(v).ID, err, id, c.Schema.Text)
	}
}

func TestLookupComparesStructure(t *testing.T) {
	avro := func(kind, value string) string {
		return `{"type":"record","name":"R","fields":[{"name":"f","type":"` + kind + `","default":` + value + `}]}`
	}
	doubles := func(values ...string) (schemas []string) {
		for _, v := range values {
			schemas = append(schemas, avro("double", v))
		}
		return schemas
	}
	option := func(options string) string {
		return `syntax = "proto3"; import "google/protobuf/descriptor.proto"; message R { int32 a = 1; int32 b = 2; }
			extend google.protobuf.FieldOptions { R r = 5000; } message M { optional bool a_b = 1 ` + options + `; }`
	}
	const oneof, field = "oneof o { bool a = 2; }", "optional bool b = 3;"
	type texts = []string
	for _, c := range []struct {
		name, schemaType, stored string
		equal, different         texts
	}{
		{"zero", Avro, avro("double", "0.00"), doubles("0.0", "0", "-0.0"), doubles("1e-300")},
		{"fraction", Avro, avro("double", "0.0001"), doubles("1.0E-4", `"0.0001"`), doubles("0.001", "-0.0001")},
		{"exponent", Avro, avro("double", "1e10"), doubles("1.0E10", "10000000000"), doubles("10000000001")},
		{"rounding", Avro, avro("double", "0.10000000000000000001"), doubles("0.1"), doubles("0.1000000000000001")},
		{"long", Avro, avro("long", "9007199254740993"), nil, texts{avro("long", "9007199254740992")}},
		{"string", Avro, avro("string", `"1.0"`), nil, texts{avro("string", `"1"`)}},
		{"properties", Avro, `{"type":"int","b":[{"c":1.50}],"a":1}`,
			texts{`{"a":1,"b":[{"c":1.5}],"type":"int"}`}, texts{`{"type":"int","a":1}`}},
		{"JSON", JSON, `{"minimum":0.0,"maximum":1e3}`,
			texts{`{"minimum":0,"maximum":1E+3}`}, texts{`{"minimum":0,"maximum":1e4}`}},
		{"leading map", Protobuf, account(mapField + credited),
			texts{account(mapField + "message TroupeReservedIndex0 {}" + credited)}, texts{account(credited + mapField)}},
		{"message order", Protobuf, account(credited + debited), nil, texts{account(debited + credited)}},
		{"entry name", Protobuf, account(mapField),
			texts{account(strings.ReplaceAll(explicitMap, "LabelsEntry", "labelsEntry"))},
			texts{account(strings.ReplaceAll(explicitMap, "option map_entry = true;", ""))}},
		{"oneof", Protobuf, account(oneof + field),
			texts{account(field + oneof), descriptorOf(t, account(oneof+field))},
			texts{account(field + "optional bool a = 2;")}},
		{"options", Protobuf, option("[(r).b = 2, (r).a = 1]"),
			texts{option("[(r) = {a: 1, b: 0x2}]"), descriptorOf(t, option("[(r) = {a: 1 b: 2}]"))},
			texts{option(""), descriptorOf(t, option("[(r).a = 1]"))}},
		{"undefined options", Protobuf, option(`[(u) = {a: "x,y" b {c: 1}}]`),
			texts{option(`[(u) = {a: "x,y", b: {c: 1}}]`)}, texts{option(`[(u) = {a: "x y" b {c: 1}}]`)}},
		{"discarded options", Protobuf, option(""), texts{descriptorOf(t, option("[(r).a = 1]"))},
			texts{option("[(r).a = 1]"), option(`[json_name = "x"]`), descriptorOf(t, option("[deprecated = true]"))}},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, normalize := range []bool{false, true} {
				l := newParsingLog(t)
				request := Command{Operation: Register, Subject: "s", Normalize: normalize}
				request.Schema = Schema{Type: c.schemaType, Text: c.stored}
				// Lookups that omit the metadata cannot match by text.
				request.Schema.Metadata = []byte(`{"properties":{"owner":"a"}}`)
				l.expect(0, request)
				for id, all := range []texts{0: c.different, 1: append(c.equal, c.stored)} {
					for _, text := range all {
						request.Schema = Schema{Type: c.schemaType, Text: text}
						l.expectLookup(int32(id), request)
					}
				}
			}
		})
	}
}

func TestLookupResolvedAvro(t *testing.T) {
	const hash = `{"type":"fixed","name":"Hash","size":16,"weight":0.00}`
	l := newParsingLog(t)
	l.expect(0, registration("hash", hash))
	v := l.expect(0, registration("s", `["null","Hash"]`, Reference{"Hash", "hash", 1}))
	resolved := `["null",` + strings.Replace(hash, "0.00", "0.0", 1) + `]`
	l.expectLookup(v.ID, registration("s", resolved))
	l.expectLookup(v.ID, registration("s", resolved, v.References...))
	l.expectLookup(0, registration("s", strings.Replace(resolved, "16", "32", 1)))
}

func TestLookupPrefersClosestVersion(t *testing.T) {
	const a, b = "optional bool a = 2;", "optional bool b = 3;"
	l := newParsingLog(t)
	unsorted := l.expect(0, protobufRegistration(account(credited+mapField+b+a), false))
	sorted := l.expect(0, protobufRegistration(account(credited+mapField+a+b), false))
	l.expectLookup(unsorted.ID, protobufRegistration(account(mapField+b+a+credited), false))
	l.expectLookup(sorted.ID, protobufRegistration(account(mapField+a+b+credited), false))
}
