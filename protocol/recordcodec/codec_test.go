package recordcodec

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// fakeRegistry has schema 7 under the subject t-value. The schema removes the quotes of a string.
type fakeRegistry struct{}

const prefix = "\x00\x00\x00\x00\x07"

func (r fakeRegistry) Find(ctx context.Context, id Identifier, subject string) (*Schema, error) {
	if string(id) != prefix {
		return nil, errors.New("unknown schema")
	}
	return r.Latest(ctx, subject)
}

func (r fakeRegistry) Latest(_ context.Context, subject string) (*Schema, error) {
	switch subject {
	case "t-value":
		return &Schema{Converter: r, Format: Avro, ID: 7}, nil
	case "down-value":
		return nil, errors.New("unavailable")
	}
	return nil, ErrNoSchema
}

func (fakeRegistry) HasVersion(_ context.Context, subject string, id Identifier) (bool, error) {
	return subject == "t-value" && string(id) == prefix, nil
}

func (fakeRegistry) ToJSON(data []byte) ([]byte, error) {
	if bytes.ContainsRune(data, '"') {
		return nil, errors.New("quoted")
	}
	return fmt.Appendf(nil, "%q", data), nil
}

func (fakeRegistry) FromJSON(text []byte) ([]byte, error) {
	if !bytes.ContainsRune(text, '"') {
		return nil, errors.New("unquoted")
	}
	return bytes.Trim(text, `"`), nil
}

type fieldCase struct{ topic, header, data, want, wantErr string }

func (c fieldCase) field() Field {
	r := batch.Record{Value: []byte(c.data)}
	if c.header != "" {
		r.Headers = []batch.Header{{Key: ValueHeader, Value: []byte(c.header)}}
	}
	_, value := Fields(c.topic, r)
	return value
}

func (c fieldCase) check(t *testing.T, got []byte, err error) {
	t.Helper()
	if string(got) != c.want || (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
		t.Errorf("%q: got %q and error %v", c, got, err)
	}
}

func TestDecode(t *testing.T) {
	for _, c := range []fieldCase{
		{topic: "t", data: prefix + "a", want: `"a"`},
		{topic: "t", header: prefix + "indexes", data: "a", want: `"indexesa"`},
		{topic: "t", header: "x", data: prefix + "a", wantErr: "no ID or GUID"},
		{topic: "t", data: prefix + `"`, wantErr: "does not match schema ID 7"},
		{topic: "t", data: "\x00\x00\x00\x00\x08", wantErr: "unknown schema"},
		{topic: "t", data: "\x00\x00\x00\x00\x00\x00\x00\x2a"}, // the number 42
		{topic: "t", data: "\x00\x00\x00\x00"},
		{topic: "t", data: "\x01\x00\x00\x00\x07"},
		{topic: "t", data: "{}"},
		{topic: "plain", data: prefix + "a"},
	} {
		got, err := c.field().Decode(t.Context(), fakeRegistry{})
		c.check(t, got.JSON, err)
	}
}

func TestEncode(t *testing.T) {
	for _, c := range []fieldCase{
		{topic: "t", data: `"a"`, want: prefix + "a"},
		{topic: "t", data: "{}", wantErr: "does not match schema t-value"},
		{topic: "t", data: "", wantErr: "does not match schema t-value"},
		{topic: "t", data: prefix + "a", want: prefix + "a"},
		{topic: "t", header: prefix, data: "a", want: "a"},
		{topic: "t", header: prefix, data: "1", want: "1"},
		{topic: "t", header: prefix, data: `"a"`, wantErr: "schema header"},
		{topic: "plain", data: "{}", want: "{}"},
		{topic: "down", data: "{}", wantErr: "unavailable"},
	} {
		got, err := c.field().Encode(t.Context(), fakeRegistry{})
		c.check(t, got, err)
	}
	if got, err := (Field{Topic: "down", Part: Value}).Encode(t.Context(), fakeRegistry{}); got != nil || err != nil {
		t.Errorf("tombstone: got %q and error %v", got, err)
	}
}

func TestCheckSubjectRejectsOtherSchemas(t *testing.T) {
	const other = "\x00\x00\x00\x00\x08"
	for name, c := range map[string]struct {
		field   Field
		isValid bool
	}{
		"version":              {Field{Topic: "t", Data: []byte(prefix + "a")}, true},
		"version in header":    {Field{Topic: "t", Data: []byte("a"), Header: []byte(prefix)}, true},
		"tombstone":            {Field{Topic: "t", Header: []byte(other)}, true},
		"no subject":           {Field{Topic: "plain", Data: []byte(other + "a")}, true},
		"other schema":         {Field{Topic: "t", Data: []byte(other + "a")}, false},
		"other in header":      {Field{Topic: "t", Data: []byte("a"), Header: []byte(other)}, false},
		"undecodable":          {Field{Topic: "t", Data: []byte(prefix + `"a"`)}, false},
		"registry unavailable": {Field{Topic: "down", Data: []byte(prefix + "a")}, false},
	} {
		c.field.Part = Value
		if err := c.field.CheckSubject(t.Context(), fakeRegistry{}); (err == nil) != c.isValid {
			t.Errorf("%s: got %v, want valid: %v", name, err, c.isValid)
		}
	}
}
