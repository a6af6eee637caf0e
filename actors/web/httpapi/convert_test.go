package httpapi

import (
	"reflect"
	"testing"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// fill sets each value in v to a different non-zero value. Slices get two elements.
func fill(v reflect.Value, counter *int) {
	*counter++
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), counter)
	case reflect.Struct:
		for _, field := range v.Fields() {
			if field.CanSet() && field.Type() != reflect.TypeFor[metadata.Unknown]() {
				fill(field, counter)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fallthrough
	case reflect.Array:
		fill(v.Index(0), counter)
		fill(v.Index(1), counter)
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
	case reflect.Func: // A callback is not part of a request.
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(int32(*counter)).Convert(v.Type()))
	}
}

// checkRoundTrip converts a filled value, after applying the adjustments to it.
func checkRoundTrip[Internal, Public any](
	t *testing.T, to func(Internal) Public, from func(Public) Internal, adjustments ...func(*Internal),
) {
	t.Helper()
	var want Internal
	fill(reflect.ValueOf(&want).Elem(), new(int))
	for _, adjust := range adjustments {
		adjust(&want)
	}
	if got := from(to(want)); !reflect.DeepEqual(got, want) {
		t.Errorf("%T round trip:\ngot  %#v\nwant %#v", want, got, want)
	}
}

// The CLI acts on the converted values, so a field that is added to only one side is a bug.
func TestMirrorTypesRoundTrip(t *testing.T) {
	withChoice := func(d *mirror.Definition) { d.ACLsUnspecified = false }
	withoutChoice := func(d *mirror.Definition) { d.Options.ACLs = false }
	checkRoundTrip(t, ToMirrorDefinition, fromMirrorDefinition, withChoice)
	checkRoundTrip(t, ToMirrorDefinition, fromMirrorDefinition, withoutChoice)
	checkRoundTrip(t, toMirrorStatus, FromMirrorStatus)
}
