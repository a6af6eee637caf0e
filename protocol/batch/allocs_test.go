//go:build !race

// Under the race detector, sync.Pool randomly drops items.

package batch

import "testing"

// Verifying a typical batch must not allocate with any codec.
func TestVerifyAllocatesNothing(t *testing.T) {
	for codec := range int8(5) {
		b, err := Build(logLineRecords(16)).Recompress(codec)
		if err != nil {
			t.Fatal(err)
		}
		if n := testing.AllocsPerRun(200, func() {
			if _, err := b.Verify(permissiveOptions); err != nil {
				t.Error(err)
			}
		}); n > 2 { // GC may empty the pools
			t.Errorf("%s: %v allocations", codecNames[codec], n)
		}
	}
}

// Marker must skip headers because a small batch can contain millions.
func TestMarkerDoesNotAllocateHeaders(t *testing.T) {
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
		t.Errorf("got %v allocations, want at most 2", n)
	}
}
