package batch

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

func TestReaderDecodesOnlySelectedRecords(t *testing.T) {
	var records []Record
	for i := range 3000 {
		records = append(records, Record{
			Offset: int64(i), Timestamp: int64(i * i), Value: bytes.Repeat([]byte{byte(i)}, i%50),
			Headers: []Header{{"h", []byte("v")}},
		})
	}
	records[1].Value = make([]byte, 8*scanBytes)
	records[3].Key = make([]byte, 2*scanBytes)
	for codec := range int8(5) {
		b, err := Build(records).Recompress(codec)
		if err != nil {
			t.Fatal(err)
		}
		r := b.NewReader()
		for i, want := range records {
			if !r.Next() || r.Position().Offset != want.Offset || r.Position().Timestamp != want.Timestamp {
				t.Fatalf("codec %d, record %d: got %+v and error %v", codec, i, r.Position(), r.Err())
			}
			if i%3 != 0 {
				continue
			}
			got, ok := r.Decode(1)
			if !ok || !reflect.DeepEqual(got, want) {
				t.Fatalf("codec %d: got %+v, want %+v", codec, got, want)
			}
		}
		if r.Next() || r.Err() != nil || codec != 0 && cap(r.buf) > 3*scanBytes {
			t.Errorf("codec %d: ended with error %v and a buffer of %d bytes", codec, r.Err(), cap(r.buf))
		}
		r.Close()
	}
}

func TestReaderRejectsTruncatedRecords(t *testing.T) {
	b := Build([]Record{{Value: []byte("first")}, {Value: []byte("second")}})
	for size := HeaderBytes; size < len(b); size++ {
		for _, decode := range []bool{false, true} {
			r := b[:size].NewReader()
			for r.Next() {
				if decode {
					r.Decode(0)
				}
			}
			if r.Next() || !errors.Is(r.Err(), ErrRecords) {
				t.Errorf("%d bytes, decode=%t: got %v, want %v", size, decode, r.Err(), ErrRecords)
			}
			r.Close()
		}
	}
}
