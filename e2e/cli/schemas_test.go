package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
)

// described are records that are written and read by schemas of a registry, or of a file.
func described(s shell) {
	of := srfake.New()
	s.t.Cleanup(of.Close)
	for subject, schema := range map[string]sr.Schema{
		"payslips-value": {Schema: `{"type": "record", "name": "Bill", "fields": [{"name": "total", "type": "long"}, {"name": "of", "type": ["null", "string"], "default": null}]}`},
		"payslips-key":   {Schema: `"long"`},
		"notes-value":    {Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Note { string text = 1; }`},
	} {
		if _, _, err := of.RegisterSchema(subject, schema); err != nil {
			s.t.Fatal(err)
		}
	}
	at := " --registry " + of.URL()
	s.expects(
		expect{line: "topic create payslips -p 1", out: "payslips created"},
		expect{line: "produce payslips -k 7 --key-schema payslips-key --schema payslips-value" + at, in: `{"total": 9}` + "\n" + `{"total": 10, "of": "May"}`, err: "2 records"},
		expect{line: "produce payslips --schema payslips-value" + at, in: `{"sum": 9}`, err: "record 1 of the input: it does not fit the schema payslips-value", code: 1},
		expect{line: "produce payslips --schema nothing" + at, in: `{"sum": 9}`, err: "schema nothing: the registry says 404", code: 1},
		expect{line: "produce payslips --schema payslips-value x", err: "schemas are in a registry", code: 2},
		expect{line: "produce payslips --schema notes-value" + at, in: `{"text": "hi"}`, err: "1 record"},
		expect{line: "produce payslips plain", err: "1 record"},
		expect{line: "consume payslips -e -f '%k=%v;'" + at, out: `7={"total":9,"of":null};7={"total":10,"of":"May"};={"text":"hi"};=plain;`},
		expect{line: "consume payslips -e --grep May" + at, out: `{"total":10,"of":"May"}`},
		expect{line: "consume payslips -e -X schema.registry.url=" + of.URL() + " -n 1", out: `{"total":9,"of":null}`},
		expect{line: "consume payslips -e -n 1 -f '%v{hex}'", out: "00000000"},
		expect{line: "consume payslips -e --registry ftp://nowhere", err: "a registry of schemas is at a URL", code: 2},
		expect{line: "registry schema create names-value --schema - --type avro" + at, in: `"string"`, out: "names-value 1 4 AVRO"},
		expect{line: "produce payslips --schema names-value" + at, in: `"Ann"`, err: "1 record"},
		expect{line: "registry subject delete names-value" + at, out: "would be deleted", err: "--yes carries it out", code: 1},
		expect{line: "consume payslips -e --proto order", err: "--proto is FILE:MESSAGE", code: 2},
	)
	s.t.Run("a registry that is gone", func(t *testing.T) {
		of.Close()
		s.of(t).expects(expect{line: "consume payslips -e -n 2 -f '%v{hex};'" + at, out: "00000000", err: "Not decoded: schema"})
	})
}
