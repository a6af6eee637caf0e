package console

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Limits on the cost of the JSON field filter, which parses a value once per path element.
const (
	maxFilteredJSONBytes = 1 << 20
	maxFieldDepth        = 8
)

// hasHeader reports whether a header satisfies the condition NAME or NAME=VALUE.
func hasHeader(headers []batch.Header, condition string) bool {
	name, want, compare := strings.Cut(condition, "=")
	return slices.ContainsFunc(headers, func(h batch.Header) bool {
		return h.Key == name && (!compare || string(h.Value) == want)
	})
}

// hasJSONField reports whether a JSON object satisfies the condition PATH or PATH=VALUE, where PATH
// consists of dot-separated names. Numbers are compared as text to preserve their precision.
func hasJSONField(value []byte, condition string) bool {
	path, want, compare := strings.Cut(condition, "=")
	for _, name := range strings.SplitN(path, ".", maxFieldDepth) {
		var fields map[string]json.RawMessage
		if len(value) > maxFilteredJSONBytes || json.Unmarshal(value, &fields) != nil || fields[name] == nil {
			return false
		}
		value = fields[name]
	}
	var text string
	return !compare || string(value) == want ||
		bytes.HasPrefix(value, []byte(`"`)) && json.Unmarshal(value, &text) == nil && text == want
}
