package brokers

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// defaulter is a kmsg struct that can set its fields to their protocol defaults.
type defaulter interface{ Default() }

// fillRequest decodes a JSON object into r, applying protocol defaults to nested structs. Plain
// json.Unmarshal would leave 0 where the default is -1, and the broker would fence an epoch of 0.
func fillRequest(r kmsg.Request, text []byte) error {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil
	}
	return fillValue(reflect.ValueOf(r).Elem(), text, kmsg.NameForKey(r.Key()))
}

func fillValue(v reflect.Value, text json.RawMessage, path string) error {
	switch {
	case v.Kind() == reflect.Struct:
		return fillFields(v, text, path)
	case string(text) == "null":
		// json.Unmarshal sets a pointer or slice to nil.
	case v.Kind() == reflect.Pointer && v.Type().Elem().Kind() == reflect.Struct:
		v.Set(reflect.New(v.Type().Elem()))
		return fillFields(v.Elem(), text, path)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		return fillList(v, text, path)
	}

	if err := json.Unmarshal(text, v.Addr().Interface()); err != nil {
		return cli.Usagef("%s must be of type %s: %w", path, v.Type(), err)
	}
	return nil
}

func fillList(v reflect.Value, text json.RawMessage, path string) error {
	var parts []json.RawMessage
	if err := json.Unmarshal(text, &parts); err != nil {
		return cli.Usagef("%s must be a JSON array, [{…}]: %w", path, err)
	}

	v.Set(reflect.MakeSlice(v.Type(), len(parts), len(parts)))
	for i, part := range parts {
		if err := fillFields(v.Index(i), part, fmt.Sprintf("%s[%d]", path, i)); err != nil {
			return err
		}
	}
	return nil
}

func fillFields(v reflect.Value, text json.RawMessage, path string) error {
	var given map[string]json.RawMessage
	if err := json.Unmarshal(text, &given); err != nil {
		return cli.Usagef("%s must be a JSON object, {…}: %w", path, err)
	}

	if d, ok := v.Addr().Interface().(defaulter); ok {
		d.Default()
	}

	names := exportedFields(v)
	for _, name := range slices.Sorted(maps.Keys(given)) {
		i := slices.IndexFunc(names, func(field string) bool { return strings.EqualFold(field, name) })
		if i < 0 {
			return cli.Usagef("%s has no field %q; valid fields: %s", path, name, strings.Join(names, ", "))
		}
		if err := fillValue(v.FieldByName(names[i]), given[name], path+"."+names[i]); err != nil {
			return err
		}
	}
	return nil
}

// exportedFields returns the names of a struct's exported fields.
func exportedFields(v reflect.Value) (names []string) {
	for i := range v.NumField() {
		if f := v.Type().Field(i); f.IsExported() {
			names = append(names, f.Name)
		}
	}
	return names
}

// responseErrors returns a result for each non-zero error code in resp, named by its field path.
func responseErrors(resp kmsg.Response) []cli.Result {
	return collectErrorCodes(reflect.ValueOf(resp), kmsg.NameForKey(resp.Key()))
}

func collectErrorCodes(v reflect.Value, path string) (all []cli.Result) {
	v = reflect.Indirect(v)
	switch {
	case v.Kind() == reflect.Struct:
		for _, name := range exportedFields(v) {
			all = append(all, collectErrorCodes(v.FieldByName(name), path+"."+name)...)
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			all = append(all, collectErrorCodes(v.Index(i), fmt.Sprintf("%s[%d]", path, i))...)
		}
	case v.Kind() == reflect.Int16 && strings.HasSuffix(path, "ErrorCode") && v.Int() != 0:
		all = append(all, cli.NewResult(path, "", kerr.ErrorForCode(int16(v.Int())), ""))
	}
	return all
}
