package schema

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
)

func TestJSONSchemaValidatesOnlyEncoding(t *testing.T) {
	for want, references := range map[string][]Source{
		"violates minimum":    {{"count", `{"minimum":1}`}},
		"cannot resolve $ref": nil,
	} {
		s, err := compile(sr.Schema{Type: sr.TypeJSON, Schema: `{"$ref":"count"}`}, references)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.ToJSON([]byte("0")); err != nil || string(got) != "0" {
			t.Errorf("ToJSON = %s, %v", got, err)
		}
		if _, err := s.FromJSON([]byte("0")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("FromJSON = %v, want %q", err, want)
		}
	}
}

func TestJSONSchemaUnsupportedPatternFailsOnlyValidation(t *testing.T) {
	const text = `{"pattern":"(?<=a)b"}`
	p := mustParse(t, "JSON", text)
	expectError(t, "Validate", p.Validate([]byte(`"ab"`)), `cannot check pattern "(?<=a)b"`)

	s, err := compile(sr.Schema{Type: sr.TypeJSON, Schema: text}, nil)
	if err == nil {
		_, err = s.FromJSON([]byte(`"ab"`))
	}
	expectError(t, "FromJSON", err, "")
}
