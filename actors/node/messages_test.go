package node

import (
	"bytes"
	"encoding/json"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

var update = flag.Bool("update", false, "rewrite the golden files; use only for added messages or fields")

// rpcMessages returns a zero value of every JSON request and response type, keyed by golden file
// name.
func rpcMessages(t *testing.T) map[string]reflect.Value {
	n := newUnstartedNode(t, memoryEnv(), nil).local
	all := make(map[string]reflect.Value)
	for _, name := range n.rpcs.Names() {
		f := n.rpcs.Schema(name)
		if f.Request != nil {
			all[name] = reflect.New(f.Request).Elem()
		}
		if f.Response != nil && f.Response != f.Request {
			all[name+"-response"] = reflect.New(f.Response).Elem()
		}
	}
	return all
}

// fillNonZero recursively sets every field of v to a non-zero value.
func fillNonZero(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillNonZero(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.Tag.Get("json") != "-" && (f.IsExported() || f.Anonymous) &&
				v.Field(i).CanSet() {
				fillNonZero(v.Field(i))
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillNonZero(v.Index(0))
	case reflect.Array:
		fillNonZero(v.Index(0))
	case reflect.Map:
		k, e := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fillNonZero(k)
		fillNonZero(e)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(k, e)
	case reflect.String:
		v.SetString("s")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Float64:
		v.SetFloat(0.5)
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(7)
	case reflect.Uint8:
		v.SetUint(1)
	default:
		v.SetUint(1 << 31)
	}
}

// RPC encodings must stay stable so that different versions interoperate. After adding a field,
// regenerate the golden file and check that the field is the only difference.
func TestGoldenMessages(t *testing.T) {
	all := rpcMessages(t)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		v := all[name]
		fillNonZero(v)
		got, err := metadata.Marshal(v.Interface())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		path := filepath.Join("testdata", "messages", name+".json")
		if *update {
			if err := os.WriteFile(path, got, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%s: encoded as\n%s\nwant\n%s", name, got, want)
		}
		decoded := reflect.New(v.Type())
		if err := json.Unmarshal(want, decoded.Interface()); err != nil ||
			!reflect.DeepEqual(decoded.Elem().Interface(), v.Interface()) {
			t.Errorf("%s: decoded as %+v (%v), want %+v", name, decoded.Elem(), err, v)
		}
	}
}

// isJSONSubset reports whether the JSON value b contains every field and element of a.
func isJSONSubset(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, same := b.(map[string]any)
		for k, v := range a {
			if !same || !isJSONSubset(v, b[k]) {
				return false
			}
		}
		return true
	case []any:
		b, same := b.([]any)
		if !same || len(a) != len(b) {
			return false
		}
		for i := range a {
			if !isJSONSubset(a[i], b[i]) {
				return false
			}
		}
		return true
	}
	return reflect.DeepEqual(a, b)
}

// An unknown field in every object must not affect decoding of the known fields. Metadata types
// must also preserve the unknown field.
func TestMessagesTolerateUnknownFields(t *testing.T) {
	object := regexp.MustCompile(`\{("[A-Z])`) // matches structs only; map keys are numeric or lowercase
	for name, v := range rpcMessages(t) {
		b, err := os.ReadFile(filepath.Join("testdata", "messages", name+".json"))
		if err != nil {
			t.Fatal(err)
		}
		extended := object.ReplaceAll(b, []byte(`{"Tomorrow":{"is":1},$1`))
		if err := metadata.Unmarshal(extended, v.Addr().Interface()); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		reencoded, err := metadata.Marshal(v.Interface())
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		var first, current any
		if json.Unmarshal(b, &first) != nil || json.Unmarshal(reencoded, &current) != nil ||
			!isJSONSubset(first, current) {
			t.Errorf("%s: round trip produced %s from %s", name, reencoded, extended)
		}
		if name == "join-cluster" && !strings.Contains(string(reencoded), "Tomorrow") {
			t.Errorf("join request lost its unknown field: got %s from %s", reencoded, extended)
		}
	}
}
