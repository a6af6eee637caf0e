//go:build !race

// The race detector has pools forget what they are given now and then.

package batch

import "testing"

// A batch as producers send it is checked without an allocation, in every codec.
func TestVerifyAllocatesNothing(t *testing.T) {
	for codec := range int8(5) {
		b, err := Build(textual(16)).Recompress(codec)
		if err != nil {
			t.Fatal(err)
		}
		if n := testing.AllocsPerRun(200, func() {
			if _, err := b.Verify(anything); err != nil {
				t.Error(err)
			}
		}); n > 2 { // a collection empties the pools
			t.Errorf("%s: %v allocations", codecNames[codec], n)
		}
	}
}

// Headers say nothing of a marker, and a small batch may have millions.
func TestAMarkerKeepsNoHeaders(t *testing.T) {
	want := Marker{ProducerID: 7, Commit: true}
	key, value := want.Record()
	b := Build([]Record{{Key: key, Value: value, Headers: make([]Header, 100_000)}})
	b.SetProducer(want.ProducerID, want.ProducerEpoch, NoSequence)
	b.SetTransaction(true, true)
	if n := testing.AllocsPerRun(10, func() {
		if got, ok := b.Marker(); !ok || got != want {
			t.Error(got, ok)
		}
	}); n > 2 {
		t.Errorf("%v allocations", n)
	}
}
