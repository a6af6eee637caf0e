package batch

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestInspectorWithEveryCodec(t *testing.T) {
	plain := Build([]Record{
		{Key: []byte("key"), Value: bytes.Repeat([]byte("v"), 3*scanBytes), Headers: []Header{
			{Key: "v", Value: []byte("first")}, {Key: "v", Value: []byte("last")}, {Key: "vv", Value: []byte("other")},
		}},
		{Value: []byte{}, Headers: []Header{{Key: "k", Value: []byte("h")}, {Key: "null"}}},
		{Key: []byte("k")},
		{Key: []byte("not visited")},
	})
	want := []string{"[{ke } {vvvv last}] false", "[{ h} { }] false", "[{k } { }] true"}
	for codec := range int8(5) {
		b, err := plain.RecompressLevel(codec, 1)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		in := &Inspector{MaxBytes: [2]int{2, 4}, HeaderNames: [2]string{"k", "v"}, Visit: func(f *[2]Field) bool {
			got = append(got, fmt.Sprintf("%s %t", *f, f[1].Data == nil))
			return f[1].Data != nil
		}}
		v, failure := b.Verify(VerifyOptions{RequireKey: true, MaxDecompressedBytes: 1 << 20, Inspector: in})
		if failure != nil || len(v.Invalid) != 1 || !slices.Equal(got, want) {
			t.Errorf("codec %d: Verify visited %q and returned %v, %v", codec, got, v, failure)
		}
		got = nil
		if err := b.Inspect(1, in); err != nil || !slices.Equal(got, want[1:]) {
			t.Errorf("codec %d: Inspect visited %q and returned %v", codec, got, err)
		}
	}
}

func TestInspectorDoesNotChangeVerifyResult(t *testing.T) {
	valid := Build([]Record{
		{Key: []byte("k"), Value: make([]byte, 70)}, {Timestamp: 300},
		{Timestamp: 1 << 20, Value: []byte{}, Headers: []Header{{Key: "v", Value: []byte{0}}}},
	})
	in := &Inspector{HeaderNames: [2]string{"k", "v"}, Visit: func(*[2]Field) bool { return true }}
	for at := HeaderBytes; at < len(valid); at++ {
		for c := 0; c < 256; c += longtest.Size(15, 1) {
			b := slices.Clone(valid)
			b[at] = byte(c)
			want := fmt.Sprint(b.Verify(VerifyOptions{RequireKey: true}))
			if got := fmt.Sprint(b.Verify(VerifyOptions{RequireKey: true, Inspector: in})); got != want {
				t.Fatalf("byte %d = %#x: got %s, want %s", at, c, got, want)
			}
		}
	}
}
