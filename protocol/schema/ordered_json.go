package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// maxJSONDepth allows maxDepth nested Avro records. A nullable array of records takes five levels.
const maxJSONDepth = 5 * maxDepth

// jsonObject is a JSON object that preserves the order of its members.
type jsonObject []jsonMember

// jsonMember holds nil, a bool, a json.Number, a string, a []any or a jsonObject.
type jsonMember struct {
	key   string
	value any
}

// get returns the value of a member, or nil.
func (o *jsonObject) get(key string) any {
	for _, m := range *o {
		if m.key == key {
			return m.value
		}
	}
	return nil
}

// take removes a member and returns its value.
func (o *jsonObject) take(key string) (value any, ok bool) {
	i := slices.IndexFunc(*o, func(m jsonMember) bool { return m.key == key })
	if i < 0 {
		return nil, false
	}

	value = (*o)[i].value
	*o = slices.Delete(*o, i, i+1)
	return value, true
}

// takeAs removes a member and reports whether it existed with type T.
func takeAs[T any](o *jsonObject, key string) (T, bool) {
	v, _ := o.take(key)
	typed, ok := v.(T)
	return typed, ok
}

func (o *jsonObject) add(key string, value any) { *o = append(*o, jsonMember{key: key, value: value}) }

func (o *jsonObject) byKey() map[string]any {
	members := make(map[string]any, len(*o))
	for _, m := range *o {
		members[m.key] = m.value
	}
	return members
}

// decodeOrderedJSON parses one JSON value. A repeated key replaces the earlier value.
func decodeOrderedJSON(text string) (any, error) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	v, err := decodeOrderedValue(d, 0)
	if err != nil {
		return nil, fmt.Errorf("invalid JSON at byte %d: %w", d.InputOffset(), err)
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, errors.New("invalid JSON: text follows the schema")
	}
	return v, nil
}

func decodeOrderedValue(d *json.Decoder, depth int) (any, error) {
	token, err := d.Token()
	if _, nested := token.(json.Delim); !nested {
		return token, err
	}
	if depth >= maxJSONDepth {
		return nil, errSchemaTooDeep
	}

	var items []any // alternating keys and values for an object
	for d.More() {
		v, err := decodeOrderedValue(d, depth+1)
		if err != nil {
			return nil, err
		}
		items = append(items, v)
	}
	if _, err := d.Token(); err != nil || token == json.Delim('[') {
		return items, err
	}

	object := make(jsonObject, 0, len(items)/2)
	positions := map[string]int{}
	for member := range slices.Chunk(items, 2) {
		key := member[0].(string)
		if i, ok := positions[key]; ok {
			object[i].value = member[1]
			continue
		}
		positions[key] = len(object)
		object.add(key, member[1])
	}
	return object, nil
}

// appendJSON appends v without whitespace.
func appendJSON(b []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(b, "null"...)
	case string:
		return appendJSONString(b, v)
	case []any:
		b = append(b, '[')
		for _, item := range v {
			b = append(appendJSON(b, item), ',')
		}
		return append(bytes.TrimSuffix(b, []byte(",")), ']')
	case jsonObject:
		b = append(b, '{')
		for _, m := range v {
			b = append(appendJSONString(b, m.key), ':')
			b = append(appendJSON(b, m.value), ',')
		}
		return append(bytes.TrimSuffix(b, []byte(",")), '}')
	}
	return fmt.Append(b, v)
}

// appendJSONString escapes the same characters as Jackson, which Confluent's registry uses.
func appendJSONString(b []byte, s string) []byte {
	b = append(b, '"')
	for _, c := range []byte(s) {
		switch i := strings.IndexByte("\"\\\b\f\n\r\t", c); {
		case i >= 0:
			b = append(b, '\\', `"\bfnrt`[i])
		case c < ' ':
			b = fmt.Appendf(b, `\u%04X`, c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}

// sortJSONKeys returns a copy of v in which all objects are sorted by key.
func sortJSONKeys(v any) any {
	switch v := v.(type) {
	case []any:
		return jsonArray(v, sortJSONKeys)
	case jsonObject:
		var sorted jsonObject
		for _, m := range v {
			sorted.add(m.key, sortJSONKeys(m.value))
		}
		slices.SortFunc(sorted, func(a, b jsonMember) int { return strings.Compare(a.key, b.key) })
		return sorted
	}
	return v
}

// jsonArray converts each item to a JSON value.
func jsonArray[T any](items []T, convert func(T) any) []any {
	values := make([]any, len(items))
	for i, item := range items {
		values[i] = convert(item)
	}
	return values
}
