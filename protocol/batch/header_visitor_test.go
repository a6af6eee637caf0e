package batch

import (
	"math"
	"slices"
	"strings"
	"testing"
)

// The values have every permitted length, so some cross the end of the decompression buffer.
func TestVerifyVisitsHeadersOfAllRecords(t *testing.T) {
	var records []Record
	var want []string
	for n := 1; n <= maxHeaderValueBytes+1; n++ {
		value := strings.Repeat(string(rune('a'+n%26)), n)
		records = append(records, Record{}, Record{Headers: []Header{
			{"other", []byte("x")}, {"trace", nil}, {"traces", []byte("y")}, {"trace", []byte(value)},
		}})
		want = append(want, value)
	}
	want = want[:maxHeaderValueBytes]
	for codec := range int8(5) {
		b, err := Build(records).Recompress(codec)
		if err != nil {
			t.Fatal(err)
		}
		for _, in := range []*Inspector{nil, {Visit: func(*[2]Field) bool { return true }}} {
			var got []string
			_, err := b.Verify(VerifyOptions{
				MaxTimestamp: math.MaxInt64, MaxDecompressedBytes: MaxDecompressed, Inspector: in,
				Headers: &HeaderVisitor{Name: "trace", Visit: func(v []byte) { got = append(got, string(v)) }},
			})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("codec %d, inspector %t: got %d values (%v), want %d",
					codec, in != nil, len(got), err, len(want))
			}
		}
	}
}

func TestVerifyDoesNotVisitTruncatedHeader(t *testing.T) {
	b := Build([]Record{{Headers: []Header{{"trace", []byte("value")}}}})
	visitor := &HeaderVisitor{Name: "trace", Visit: func(v []byte) { t.Errorf("visited %q", v) }}
	for n := HeaderBytes; n < len(b); n++ {
		if _, err := b[:n:n].Verify(VerifyOptions{Headers: visitor}); err == nil {
			t.Errorf("accepted %d of %d bytes", n, len(b))
		}
	}
}
