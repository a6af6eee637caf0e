package protocol

import (
	"reflect"
	"testing"
)

// populateLists gives each array in v two elements and each string a value.
func populateLists(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("text")
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(-3)
	case reflect.Struct:
		for i := range v.NumField() {
			populateLists(v.Field(i))
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		populateLists(v.Index(0))
	}
}

func TestCheckListResponseMatchesEveryVersion(t *testing.T) {
	for key := range listWalkers {
		resp := key.Response()
		populateLists(reflect.ValueOf(resp).Elem())
		for version := range resp.MaxVersion() + 1 {
			resp.SetVersion(version)
			header := make([]byte, 4)
			if resp.IsFlexible() {
				header = append(header, 0)
			}
			frame := resp.AppendTo(header)
			for n := range len(frame) + 1 {
				if err := CheckListResponse(key, version, frame[:n]); (err == nil) != (n == len(frame)) {
					t.Fatalf("%s v%d, %d of %d bytes: %v", key.Name(), version, n, len(frame), err)
				}
			}
		}
	}
}
