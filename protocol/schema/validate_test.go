package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// numbered joins n copies of template, in which @ counts from 20,000, above the field numbers that
// Protobuf reserves.
func numbered(n int, template, separator string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.ReplaceAll(template, "@", fmt.Sprint(20_000+i))
	}
	return strings.Join(items, separator)
}

func TestValidateAcceptsManyValuesPerByte(t *testing.T) {
	const items = 1000
	array := string(binary.AppendVarint(nil, items)) + strings.Repeat("\x00", items+1)
	arrayOf := func(item string) string {
		return avroRecord("Root", field("a", `{"type":"array","items":`+item+`}`))
	}
	nulls := avroRecord("R", field("n", `"int"`), numbered(1000, field("f@", `"null"`), ","))
	wrapped := `"int"`
	for i := range 50 {
		wrapped = avroRecord(fmt.Sprint("R", i), field("a", wrapped))
	}
	wide := proto3 + `message M { repeated M m = 1;` + numbered(200, `bool f@ = @;`, "") + `}`
	for name, c := range map[string]struct{ schemaType, text, data string }{
		"null fields":    {"AVRO", arrayOf(nulls), array},
		"nested records": {"AVRO", arrayOf(wrapped), array},
		"absent fields":  {"PROTOBUF", wide, "\x00" + strings.Repeat("\x0a\x00", items)},
	} {
		expectError(t, name, mustParse(t, c.schemaType, c.text).ValidateWithin([]byte(c.data), 60*items), "")
	}
	if err := mustParse(t, "AVRO", arrayOf(wrapped)).ValidateWithin([]byte(array), items); !errors.Is(err, ErrStepLimit) {
		t.Errorf("got %v, want the step limit", err)
	}
}
