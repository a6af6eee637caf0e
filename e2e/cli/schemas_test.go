package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
)

// testSchemas produces and consumes records with schemas from a registry or a file.
func testSchemas(s shell) {
	registry := srfake.New()
	s.t.Cleanup(registry.Close)
	for subject, schema := range map[string]sr.Schema{
		"payslips-value": {
			Schema: `{"type": "record", "name": "Bill", "fields": [{"name": "total", "type": "long"}, {"name": "of", "type": ["null", "string"], "default": null}]}`,
		},
		"payslips-key": {Schema: `"long"`},
		"notes-value":  {Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Note { string text = 1; }`},
	} {
		if _, _, err := registry.RegisterSchema(subject, schema); err != nil {
			s.t.Fatal(err)
		}
	}
	registryFlag := " --registry " + registry.URL()
	s.checkCommands(
		expect{line: "topic create payslips -p 1", out: "payslips created"},
		expect{
			line: "produce payslips -k 7 --key-schema payslips-key --schema payslips-value" + registryFlag,
			in:   `{"total": 9}` + "\n" + `{"total": 10, "of": "May"}`,
			err:  "2 records",
		},
		expect{
			line: "produce payslips --schema payslips-value" + registryFlag,
			in:   `{"sum": 9}`,
			err:  "record 1 of the input: data does not match schema payslips-value",
			code: 1,
		},
		expect{
			line: "produce payslips --schema nothing" + registryFlag,
			in:   `{"sum": 9}`,
			err:  "schema nothing: schema registry returned HTTP 404",
			code: 1,
		},
		expect{line: "produce payslips --schema payslips-value x", err: "no schema registry configured", code: 2},
		expect{line: "produce payslips --schema notes-value" + registryFlag, in: `{"text": "hi"}`, err: "1 record"},
		expect{line: "produce payslips plain", err: "1 record"},
		expect{
			line: "consume payslips -e -f '%k=%v;'" + registryFlag,
			out:  `7={"total":9,"of":null};7={"total":10,"of":"May"};={"text":"hi"};=plain;`,
		},
		expect{line: "consume payslips -e --grep May" + registryFlag, out: `{"total":10,"of":"May"}`},
		expect{
			line: "consume payslips -e -X schema.registry.url=" + registry.URL() + " -n 1",
			out:  `{"total":9,"of":null}`,
		},
		expect{line: "consume payslips -e -n 1 -f '%v{hex}'", out: "00000000"},
		expect{line: "consume payslips -e --registry ftp://nowhere", err: "invalid schema registry URL", code: 2},
		expect{
			line: "registry schema create names-value --schema - --type avro" + registryFlag,
			in:   `"string"`,
			out:  "names-value 1 4 AVRO",
		},
		expect{line: "produce payslips --schema names-value" + registryFlag, in: `"Ann"`, err: "1 record"},
		expect{
			line: "registry subject delete names-value" + registryFlag,
			out:  "would be deleted",
			err:  "rerun with --yes",
			code: 1,
		},
		expect{line: "consume payslips -e --proto order", err: "--proto must be FILE:MESSAGE", code: 2},
	)
	s.t.Run("registry unavailable", func(t *testing.T) {
		registry.Close()
		s.withTest(t).checkCommands(expect{
			line: "consume payslips -e -n 2 -f '%v{hex};'" + registryFlag,
			out:  "00000000",
			err:  "Failed to decode record: schema",
		})
	})
}
