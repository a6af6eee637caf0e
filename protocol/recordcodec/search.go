package recordcodec

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Limits on the cost of searching JSON. The field filter parses a value once per path element.
const (
	maxFilteredJSONBytes = 1 << 20
	maxFieldDepth        = 8
)

// Characters of the JSON syntax.
const (
	whitespace  = " \t\r\n"
	punctuation = "{}[],:"
)

// Filter selects records that satisfy all of its nonempty conditions.
type Filter struct {
	Key    string // the whole key; the quotes of a decoded string are optional
	Text   string // part of the key, the value or a header
	Header string // NAME or NAME=VALUE
	Field  string // PATH or PATH=VALUE in the key or the value, where PATH is dot-separated
}

// Matches reports whether r satisfies f, either as stored or with its decoded key and value.
func (f Filter) Matches(r batch.Record, key, value Decoded) bool {
	if f.Key != "" && string(r.Key) != f.Key && !equalsJSON(key.JSON, f.Key) {
		return false
	}
	if f.Header != "" && !hasHeader(r.Headers, f.Header) {
		return false
	}

	forms := [][]byte{value.JSON, key.JSON, r.Value, r.Key}
	if f.Field != "" && !slices.ContainsFunc(forms, f.hasField) {
		return false
	}

	return f.Text == "" || slices.ContainsFunc(forms, f.hasText) ||
		slices.ContainsFunc(r.Headers, func(h batch.Header) bool {
			return strings.Contains(h.Key, f.Text) || f.hasText(h.Value)
		})
}

func hasHeader(headers []batch.Header, condition string) bool {
	name, want, compare := strings.Cut(condition, "=")
	return slices.ContainsFunc(headers, func(h batch.Header) bool {
		return h.Key == name && (!compare || string(h.Value) == want)
	})
}

// hasText ignores the layout of JSON, because users copy text from its indented form.
func (f Filter) hasText(data []byte) bool {
	if bytes.Contains(data, []byte(f.Text)) {
		return true
	}

	isSearchable := len(data) <= maxFilteredJSONBytes && startsContainer(data)
	if !isSearchable || !strings.ContainsAny(f.Text, whitespace+punctuation) {
		return false
	}
	return bytes.Contains(withoutLayout(data), withoutLayout([]byte(f.Text)))
}

// withoutLayout removes the whitespace around JSON punctuation. It also does so within strings,
// because a search text can start inside one.
func withoutLayout(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for {
		i := bytes.IndexAny(text, punctuation)
		if i < 0 {
			return append(out, text...)
		}

		out = append(out, bytes.TrimRight(text[:i], whitespace)...)
		out = append(out, text[i])
		text = bytes.TrimLeft(text[i+1:], whitespace)
	}
}

func (f Filter) hasField(data []byte) bool {
	path, want, compare := strings.Cut(f.Field, "=")
	for _, name := range strings.SplitN(path, ".", maxFieldDepth) {
		var fields map[string]json.RawMessage
		if len(data) > maxFilteredJSONBytes || json.Unmarshal(data, &fields) != nil || fields[name] == nil {
			return false
		}
		data = fields[name]
	}

	return !compare || equalsJSON(data, want)
}

// equalsJSON compares a JSON value with user input. Numbers are compared as text to preserve their
// precision.
func equalsJSON(value []byte, want string) bool {
	if startsContainer(value) {
		var a, b bytes.Buffer
		return json.Compact(&a, value) == nil && json.Compact(&b, []byte(want)) == nil &&
			bytes.Equal(a.Bytes(), b.Bytes())
	}

	if string(value) == want {
		return true
	}

	var text string
	isString := bytes.HasPrefix(value, []byte(`"`)) && json.Unmarshal(value, &text) == nil
	return isString && text == want
}
