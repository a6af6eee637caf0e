package batch

import (
	"fmt"
	"slices"
	"testing"
)

// Headers reports the first matching header of each record with every codec.
func TestHeadersAreFound(t *testing.T) {
	records := []Record{
		{Value: []byte("at")},
		{
			Key:     []byte("at"),
			Headers: []Header{{"to", []byte("x")}, {"at", []byte("1")}, {"at", []byte("2")}, {"is", nil}},
		},
		{Value: make([]byte, 3*scanBytes), Headers: []Header{{"long", make([]byte, 2*scanBytes)}, {"at", []byte("3")}}},
		{Headers: []Header{{"at", make([]byte, maxHeaderValueBytes+1)}}},
		{Headers: []Header{{"at", []byte("4")}}},
		{Headers: []Header{{"at", []byte("5")}}},
	}
	for codec := range int8(5) {
		b, err := Build(records).Recompress(codec)
		if err != nil {
			t.Fatal(err)
		}
		b.SetBaseOffset(10)
		var got []string
		err = b.Headers("at", func(offset int64, value []byte) bool {
			got = append(got, fmt.Sprintf("%d %s", offset, value))
			return string(value) != "4"
		})
		if want := []string{"11 1", "12 3", "14 4"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q (%v)", codecNames[codec], got, want, err)
		}
		if len(b) > HeaderBytes {
			cut := slices.Clone(b[:len(b)-1])
			if err := cut.Headers("none", func(int64, []byte) bool { return true }); err == nil {
				t.Errorf("%s: truncated batch was accepted", codecNames[codec])
			}
		}
	}
}
