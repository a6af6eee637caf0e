package goldentest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"
)

// CheckSuperset verifies that the JSON in got has every field of want, with the same value.
func CheckSuperset(t testing.TB, got, want []byte) {
	t.Helper()
	if err := checkSuperset(got, want); err != nil {
		t.Errorf("%v in\n%s\nwant all fields of\n%s\n%s", err, got, want, Advice)
	}
}

func checkSuperset(got, want []byte) error {
	gotVersion, gotValue, err := decode(got)
	if err != nil {
		return err
	}
	wantVersion, wantValue, err := decode(want)
	if err != nil {
		return err
	}

	if gotVersion != wantVersion {
		return fmt.Errorf("the version byte is %d instead of %d", gotVersion, wantVersion)
	}
	return compareValues("$", gotValue, wantValue)
}

// decode parses JSON that may follow a version byte. The version is 0 if that byte is absent.
func decode(b []byte) (version byte, value any, err error) {
	if len(b) > 0 && b[0] < ' ' {
		version, b = b[0], b[1:]
	}

	decoder := json.NewDecoder(bytes.NewReader(b))
	decoder.UseNumber() // A float64 cannot distinguish all 64-bit IDs.
	if err := decoder.Decode(&value); err != nil {
		return 0, nil, fmt.Errorf("invalid JSON: %w", err)
	}
	return version, value, nil
}

// compareValues returns an error for the first part of want that got lacks. path is the JSONPath of
// both values.
func compareValues(path string, got, want any) error {
	switch want := want.(type) {
	case map[string]any:
		if got, isObject := got.(map[string]any); isObject {
			return compareObjects(path, got, want)
		}
	case []any:
		if got, isArray := got.([]any); isArray && len(got) == len(want) {
			return compareArrays(path, got, want)
		}
	default:
		if got == want {
			return nil
		}
	}
	return fmt.Errorf("%s is %v instead of %v", path, got, want)
}

func compareObjects(path string, got, want map[string]any) error {
	for _, key := range slices.Sorted(maps.Keys(want)) {
		value, found := got[key]
		if !found {
			return fmt.Errorf("the field %s.%s is missing", path, key)
		}
		if err := compareValues(path+"."+key, value, want[key]); err != nil {
			return err
		}
	}
	return nil
}

func compareArrays(path string, got, want []any) error {
	for i := range want {
		if err := compareValues(fmt.Sprintf("%s[%d]", path, i), got[i], want[i]); err != nil {
			return err
		}
	}
	return nil
}
