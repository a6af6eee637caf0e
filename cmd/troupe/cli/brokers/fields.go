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

// defaulted is a part of a request that knows what its fields are if nobody says.
type defaulted interface{ Default() }

// fillRequest sets the fields that a JSON object names. Package json by itself would leave 0 in the
// parts of lists where the protocol has -1 for "none": an epoch of 0 is fenced.
func fillRequest(r kmsg.Request, text []byte) error {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil
	}
	return fill(reflect.ValueOf(r).Elem(), text, kmsg.NameForKey(r.Key()))
}

func fill(v reflect.Value, text json.RawMessage, path string) error {
	switch {
	case v.Kind() == reflect.Struct:
		return fillFields(v, text, path)
	case string(text) == "null":
	case v.Kind() == reflect.Pointer && v.Type().Elem().Kind() == reflect.Struct:
		v.Set(reflect.New(v.Type().Elem()))
		return fillFields(v.Elem(), text, path)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		return fillList(v, text, path)
	}
	if err := json.Unmarshal(text, v.Addr().Interface()); err != nil {
		return cli.Usagef("%s is to be a %s: %w", path, v.Type(), err)
	}
	return nil
}

func fillList(v reflect.Value, text json.RawMessage, path string) error {
	var parts []json.RawMessage
	if err := json.Unmarshal(text, &parts); err != nil {
		return cli.Usagef("%s is to be a list, [{…}]: %w", path, err)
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
		return cli.Usagef("%s is to be an object of JSON, {…}: %w", path, err)
	}
	if d, ok := v.Addr().Interface().(defaulted); ok {
		d.Default()
	}
	names := fieldsOf(v)
	for _, name := range slices.Sorted(maps.Keys(given)) {
		i := slices.IndexFunc(names, func(own string) bool { return strings.EqualFold(own, name) })
		if i < 0 {
			return cli.Usagef("%s has no field %q: it has %s", path, name, strings.Join(names, ", "))
		}
		if err := fill(v.FieldByName(names[i]), given[name], path+"."+names[i]); err != nil {
			return err
		}
	}
	return nil
}

// fieldsOf are the names of what a part of a request or of an answer has.
func fieldsOf(v reflect.Value) (names []string) {
	for i := range v.NumField() {
		if f := v.Type().Field(i); f.IsExported() {
			names = append(names, f.Name)
		}
	}
	return names
}

// refusals are the error codes in an answer, each by where it is.
func refusals(answer kmsg.Response) []cli.Result {
	return refusalsIn(reflect.ValueOf(answer), kmsg.NameForKey(answer.Key()))
}

func refusalsIn(v reflect.Value, path string) (all []cli.Result) {
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.Struct:
		for _, name := range fieldsOf(v) {
			all = append(all, refusalsIn(v.FieldByName(name), path+"."+name)...)
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			all = append(all, refusalsIn(v.Index(i), fmt.Sprintf("%s[%d]", path, i))...)
		}
	case v.Kind() == reflect.Int16 && strings.HasSuffix(path, "ErrorCode") && v.Int() != 0:
		all = append(all, cli.NewResult(path, "", kerr.ErrorForCode(int16(v.Int())), ""))
	}
	return all
}
