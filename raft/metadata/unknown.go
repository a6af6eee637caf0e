package metadata

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Unknown is a JSON object of the fields written by a newer version that this build does not
// recognize, or empty. Every type in an image has an Unknown field, so older versions preserve such
// data in images and snapshots. It is a string so that the types remain comparable.
//
// Ignoring unknown fields is not sufficient during a rolling upgrade. If an older leader dropped a
// field when it encoded the data again, a newer node would see an incorrect registration and could
// retry indefinitely (ADR 14).
type Unknown string

// Unmarshal decodes JSON into the pointer v and stores unrecognized fields in the Unknown fields.
func Unmarshal(b []byte, v any) error {
	strict := json.NewDecoder(bytes.NewReader(b))
	strict.DisallowUnknownFields()
	if strict.Decode(v) == nil && !strict.More() {
		return nil // fast path: no unknown fields
	}

	// The failed attempt may have decoded a part of v.
	to := reflect.ValueOf(v).Elem()
	to.SetZero()
	if err := json.Unmarshal(b, v); err != nil {
		return err
	}
	captureUnknown(b, to)
	return nil
}

// Marshal encodes v as JSON, including the fields preserved by Unmarshal.
func Marshal(v any) ([]byte, error) {
	b, err := json.Marshal(v)
	if at := reflect.ValueOf(v); err == nil && hasUnknown(at) {
		b = mergeUnknown(b, at)
	}
	return b, err
}

// structLayout maps JSON names to struct fields.
type structLayout struct {
	fields  map[string][]int // index by name
	unknown []int            // index of the Unknown field, or nil
}

// layouts caches the layouts of all snapshot and command types. Other layouts are computed on
// demand.
var layouts = buildLayouts(reflect.TypeFor[snapshot](), reflect.TypeFor[Command]())

func buildLayouts(types ...reflect.Type) map[reflect.Type]*structLayout {
	all := make(map[reflect.Type]*structLayout)
	for len(types) > 0 {
		t := types[0]
		types = types[1:]
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			types = append(types, t.Elem())
		case reflect.Struct:
			if all[t] != nil {
				continue
			}

			s := newLayout(t)
			all[t] = s
			for _, index := range s.fields {
				types = append(types, t.FieldByIndex(index).Type)
			}
		}
	}
	return all
}

func newLayout(t reflect.Type) *structLayout {
	s := &structLayout{fields: make(map[string][]int)}
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Type == reflect.TypeFor[Unknown]():
			s.unknown = f.Index
		case f.Anonymous || !f.IsExported() || name == "-":
			// The field has no JSON name. VisibleFields lists the fields of an embedded struct
			// separately.
		case name != "":
			s.fields[name] = f.Index
		default:
			s.fields[f.Name] = f.Index
		}
	}
	return s
}

func layoutOf(t reflect.Type) *structLayout {
	if s := layouts[t]; s != nil {
		return s
	}
	return newLayout(t)
}

// findField returns the index of the field for a JSON name. Like encoding/json, it falls back to a
// case-insensitive match.
func (s *structLayout) findField(name string) ([]int, bool) {
	if index, exact := s.fields[name]; exact {
		return index, true
	}
	for existing, index := range s.fields {
		if strings.EqualFold(existing, name) {
			return index, true
		}
	}
	return nil, false
}

// captureUnknown recursively stores the unrecognized fields of raw in v, which was decoded from
// raw.
func captureUnknown(raw json.RawMessage, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			captureUnknown(raw, v.Elem())
		}
	case reflect.Struct:
		captureUnknownFields(raw, v)
	case reflect.Slice, reflect.Array:
		var items []json.RawMessage
		if json.Unmarshal(raw, &items) == nil {
			for at := range min(len(items), v.Len()) {
				captureUnknown(items[at], v.Index(at))
			}
		}
	case reflect.Map:
		var items map[string]json.RawMessage
		if json.Unmarshal(raw, &items) != nil {
			return
		}
		for _, k := range v.MapKeys() {
			// Map elements are not addressable, so modify a copy and store it again.
			item := reflect.New(v.Type().Elem()).Elem()
			item.Set(v.MapIndex(k))
			captureUnknown(items[fmt.Sprint(k.Interface())], item)
			v.SetMapIndex(k, item)
		}
	}
}

func captureUnknownFields(raw json.RawMessage, v reflect.Value) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(raw, &fields) != nil {
		return // null, or a custom unmarshaler
	}

	s := layoutOf(v.Type())
	for name, value := range fields {
		if index, known := s.findField(name); known {
			captureUnknown(value, v.FieldByIndex(index))
			delete(fields, name)
		}
	}

	if len(fields) > 0 && s.unknown != nil {
		b, _ := json.Marshal(fields) // cannot fail for valid JSON
		v.FieldByIndex(s.unknown).SetString(string(b))
	}
}

// hasUnknown reports whether v contains a non-empty Unknown field at any depth.
func hasUnknown(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return !v.IsNil() && hasUnknown(v.Elem())
	case reflect.Struct:
		return structHasUnknown(v)
	case reflect.Slice, reflect.Array, reflect.Map:
		return mayContainUnknown(v.Type().Elem()) && elementsHaveUnknown(v)
	}
	return false
}

// structHasUnknown implements hasUnknown for structs. It avoids layouts, which would be recomputed
// for every RPC.
func structHasUnknown(v reflect.Value) bool {
	for at := range v.NumField() {
		field := v.Field(at)
		if field.Type() == reflect.TypeFor[Unknown]() && field.Len() > 0 {
			return true
		}
		if mayContainUnknown(field.Type()) && isSerialized(v.Type().Field(at)) && hasUnknown(field) {
			return true
		}
	}
	return false
}

// isSerialized reports whether f or its embedded fields appear in JSON.
func isSerialized(f reflect.StructField) bool {
	return (f.Anonymous || f.IsExported()) && f.Tag.Get("json") != "-"
}

// elementsHaveUnknown implements hasUnknown for slices, arrays and maps.
func elementsHaveUnknown(v reflect.Value) bool {
	for _, element := range v.Seq2() {
		if hasUnknown(element) {
			return true
		}
	}
	return false
}

// mayContainUnknown reports whether t is a composite type that can contain an Unknown field.
func mayContainUnknown(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Struct, reflect.Slice, reflect.Array, reflect.Map:
		return true
	}
	return false
}

// mergeUnknown adds v's preserved fields to raw, the JSON encoding of v.
func mergeUnknown(raw json.RawMessage, v reflect.Value) json.RawMessage {
	if !hasUnknown(v) {
		return raw
	}

	switch v.Kind() {
	case reflect.Pointer:
		return mergeUnknown(raw, v.Elem())
	case reflect.Struct:
		var fields map[string]json.RawMessage
		if json.Unmarshal(raw, &fields) != nil {
			return raw
		}

		s := layoutOf(v.Type())
		for name, index := range s.fields {
			if value, written := fields[name]; written {
				fields[name] = mergeUnknown(value, v.FieldByIndex(index))
			}
		}

		if s.unknown != nil {
			var more map[string]json.RawMessage
			if json.Unmarshal([]byte(v.FieldByIndex(s.unknown).String()), &more) == nil {
				maps.Copy(fields, more)
			}
		}
		return mustMarshal(fields)
	case reflect.Slice, reflect.Array:
		var items []json.RawMessage
		if json.Unmarshal(raw, &items) != nil {
			return raw
		}

		for at := range items {
			items[at] = mergeUnknown(items[at], v.Index(at))
		}
		return mustMarshal(items)
	case reflect.Map:
		var items map[string]json.RawMessage
		if json.Unmarshal(raw, &items) != nil {
			return raw
		}

		for _, k := range v.MapKeys() {
			name := fmt.Sprint(k.Interface())
			items[name] = mergeUnknown(items[name], v.MapIndex(k))
		}
		return mustMarshal(items)
	}
	return slices.Clone(raw)
}

// mustMarshal re-encodes previously decoded JSON and panics on failure.
func mustMarshal(v any) json.RawMessage {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("metadata: re-encode JSON: %v", err))
	}
	return b
}
