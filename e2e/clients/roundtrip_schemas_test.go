//go:build clients

package clients

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// The schemas that generated schemas reference.
const (
	commonAvro = `{"type":"record","name":"Money","namespace":"common","fields":[
		{"name":"amount","type":"double","default":0.00}]}`
	commonProtobuf = `syntax = "proto2"; package common; import "google/protobuf/descriptor.proto";
		message Money { optional double amount = 1; optional string unit = 2; }
		extend google.protobuf.FieldOptions { optional bool secret = 50000; optional Money price = 50001; }`
)

// schemaGenerator generates schemas in spellings and orders that printers change.
type schemaGenerator struct {
	*rand.Rand
	samples map[string]string // a value as JSON for each record type
}

func (g schemaGenerator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g schemaGenerator) shuffle(separator string, items ...string) string {
	g.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	return strings.Join(items, separator)
}

func (g schemaGenerator) number() string {
	return g.pick("0.00", "0.0001", "1e10", "1.50", "-2.5E-7", "7", "12345678.9", "1e22", "0.1234567890123456789")
}

func (g schemaGenerator) avroSchema(namespace string) string {
	text, sample := g.avroRecord(namespace, g.IntN(3))
	g.samples[namespace+".Record"] = sample
	return text
}

func (g schemaGenerator) avroRecord(namespace string, depth int) (text, sample string) {
	child, childSample := `"common.Money"`, `{"amount":2.5}`
	if depth > 0 {
		child, childSample = g.avroRecord(namespace+".inner", depth-1)
	}
	field := func(name, kind string, attributes ...string) string {
		return "{" + g.shuffle(",", append(attributes, `"name":"`+name+`"`, `"type":`+kind)...) + "}"
	}
	fields := g.shuffle(",",
		field("child", child, `"doc":"caf\u00e9"`, `"aliases":["z","a"]`),
		field("rate", g.pick(`"float"`, `"double"`), `"default":`+g.number()),
		field("count", g.pick(`"long"`, `{"type":"long"}`), `"default":10000000000`,
			`"unit":"s"`, `"limits":[`+g.number()+"]"),
		field("rates", `{"type":"map","values":"double"}`, `"default":{"b":`+g.number()+`,"1":`+g.number()+"}"))
	return fmt.Sprintf(`{"fields":[%s],"name":"%s.Record","type":"record"}`, fields, namespace),
		fmt.Sprintf(`{"child":%s,"rate":0.5,"count":%d,"rates":{"k":1.5}}`, childSample, g.IntN(1000))
}

func (g schemaGenerator) protobufSchema(pkg string) string {
	syntax := g.pick("proto2", "proto3")
	return fmt.Sprintf(`syntax = %q; package %s; import "common.proto"; option java_package = "example"; %s`,
		syntax, pkg, g.shuffle("\n", g.message(syntax, pkg, "First", 2), g.message(syntax, pkg, "Second", 0)))
}

// message generates messages with equal field numbers, so a wrong index causes no decoding error.
func (g schemaGenerator) message(syntax, scope, name string, depth int) string {
	fullName := scope + "." + name
	option := g.pick("deprecated = true", "(common.secret) = true",
		`(common.price) = { unit: "a" amount: `+g.number()+" }", `(common.price).unit = "b", (common.price).amount = 1`)
	if syntax == "proto2" {
		option += ", default = " + g.number()
	}
	parts := []string{
		"optional double rate = 1 [" + option + "];",
		"oneof choice { common.Money money = 3; Kind kind = 2; }",
		"enum Kind { NONE = 0; SOME = 1; }",
		"reserved 20 to 30, 10;",
	}
	if syntax == "proto2" { // Wire prints this default without quotes.
		parts = append(parts, `optional bytes tag = 6 [default = "`+g.pick("abc", "", "a b", `\001\377`)+`"];`)
	}
	sample := fmt.Sprintf(`"rate":%d.25,"money":{"amount":2.5}`, g.IntN(1000))
	for i, field := range []string{"labels", "prices"}[:g.IntN(3)] {
		parts = append(parts, fmt.Sprintf("map<string, .common.Money> %s = %d;", field, 4+i))
		sample += fmt.Sprintf(`,%q:{"k":{"unit":"u"}}`, field)
	}
	for i := range depth {
		parts = append(parts, g.message(syntax, fullName, fmt.Sprint(name, i), g.IntN(depth)))
	}
	g.samples[fullName] = "{" + sample + "}"
	return "message " + name + " {\n" + g.shuffle("\n", parts...) + "\n}"
}
