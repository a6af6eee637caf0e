package schema

import (
	"encoding/base64"
	"strings"
	"testing"
)

func mustParse(t testing.TB, schemaType, text string, references ...Source) *Parsed {
	t.Helper()
	p, err := Parse(schemaType, text, references)
	if err != nil {
		t.Fatalf("parsing %.1000s: %v", text, err)
	}
	return p
}

func mustFormat(t testing.TB, p *Parsed, name string) string {
	t.Helper()
	text, err := p.Format(name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func expectText(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// expectError requires an error that contains want, or no error if want is empty.
func expectError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%.200q: got error %v, want %q", name, err, want)
	}
}

func expectIncompatibility(t *testing.T, reader, writer *Parsed, want string) {
	t.Helper()
	got := strings.Join(reader.Incompatibilities(writer, false), "\n")
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("reader %.300s\nwriter %.300s\ngot %q, want %q", reader.Canonical(), writer.Canonical(), got, want)
	}
}

func TestParseRejectsInvalidSchemas(t *testing.T) {
	for _, c := range []struct{ schemaType, text, want string }{
		{"XML", "<a/>", "unknown schema type"},
		{"AVRO", `"int" 1`, "invalid JSON"},
		{"AVRO", `["int","int"]`, "twice"},
		{"AVRO", avroRecord("1R"), "invalid name"},
		{"AVRO", avroRecord("R", field("a", `"S"`)), "field a: unknown type"},
		{"AVRO", avroRecord("R", field("a", avroRecord("R"))), "already defined"},
		{"AVRO", strings.Repeat("[", 1000), "too deep"},
		{"AVRO", strings.Repeat(" ", MaxSchemaBytes+1), "KiB"},
		{"PROTOBUF", strings.Repeat(";", maxSourceTokens+1), "tokens"},
		{"PROTOBUF", "package " + strings.Repeat("a.", maxPackageComponents) + "a;", "components"},
		{"PROTOBUF", "", "empty"},
		{"PROTOBUF", `import "testdata/order.proto"; message M { optional shop.Order o = 1; }`, "not found"},
		{"PROTOBUF", `import "default";`, "cycle"},
		{"PROTOBUF", proto3 + `message M { bool a = 1; bool b = 1; }`, "same tag"},
	} {
		_, err := Parse(c.schemaType, c.text, nil)
		expectError(t, c.text, err, c.want)
	}
}

var fuzzSchemas = []string{avroSample, avroEnum, proto3Sample, proto2Sample, mapSample, shadowSample}

// parseFuzzInput interprets text as Avro, Protobuf source or a binary descriptor, or skips the
// test.
func parseFuzzInput(t *testing.T, text string) *Parsed {
	encoded := base64.StdEncoding.EncodeToString([]byte(text))
	for _, c := range [][2]string{{"AVRO", text}, {"PROTOBUF", text}, {"PROTOBUF", encoded}} {
		if p, err := Parse(c[0], c[1], nil); err == nil {
			return p
		}
	}
	t.SkipNow()
	return nil
}

func FuzzParse(f *testing.F) {
	for _, text := range fuzzSchemas {
		f.Add(text)
		if p, err := Parse("PROTOBUF", text, nil); err == nil {
			descriptor, _ := base64.StdEncoding.DecodeString(mustFormat(f, p, "serialized"))
			f.Add(string(descriptor))
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		p := parseFuzzInput(t, text)
		stored := mustParse(t, p.schemaType, p.Canonical())
		expectText(t, stored.Canonical(), p.Canonical())
		expectText(t, mustParse(t, p.schemaType, p.Normalized()).Normalized(), p.Normalized())
		expectIncompatibility(t, stored, p, "")
		p.Identity() // must not panic
		p.InheritedIdentity()
	})
}

func FuzzIncompatibilities(f *testing.F) {
	for _, text := range fuzzSchemas {
		f.Add(text, text)
	}
	f.Add(avroRecord("R", field("a", `"int"`), field("b", `"string","aliases":["a"]`)), avroEnum)
	f.Fuzz(func(t *testing.T, reader, writer string) {
		r, w := parseFuzzInput(t, reader), parseFuzzInput(t, writer)
		expectIncompatibility(t, r, r, "")
		expectIncompatibility(t, r, w, strings.Join(r.Incompatibilities(w, false), "\n")) // deterministic
	})
}

// The libraries must be able to decode all data that passes validation.
func FuzzValidate(f *testing.F) {
	schemas := []*Parsed{
		mustParse(f, "AVRO", avroSample), mustParse(f, "PROTOBUF", proto3Sample), mustParse(f, "PROTOBUF", mapSample),
	}
	f.Add([]byte("\x00\x02\x02k\x02\x00"))
	f.Add([]byte("\x00\x0a\x01a\x1a\x041234\x22\x02\x2a\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		data = data[:min(len(data), 200)] // the libraries have different depth limits
		for _, p := range schemas {
			if err := p.Validate(data); err == nil {
				_, err = p.ToJSON(data)
				expectError(t, p.schemaType, err, "")
			} else if strings.Contains(err.Error(), "panicked") {
				t.Error(err)
			}
		}
	})
}
