package batch

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// Filtering preserves the selected records, the last offset and the producer sequence numbers.
func TestFilterRetainsSelectedRecords(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		plain := Build(drawRecords(t))
		plain.SetBaseOffset(1000)
		plain.SetLeaderEpoch(7)
		binary.BigEndian.PutUint64(plain[producerAt:], 4711)
		binary.BigEndian.PutUint16(plain[producerEpochAt:], 3)
		binary.BigEndian.PutUint32(plain[sequenceAt:], 99)
		b, err := plain.Recompress(int8(rapid.IntRange(0, 4).Draw(t, "codec")))
		if err != nil {
			t.Fatal(err)
		}
		all, err := b.Records()
		if err != nil {
			t.Fatal(err)
		}
		wanted := make(map[int64]bool)
		var want []Record
		for _, r := range all {
			if rapid.Bool().Draw(t, "wanted") {
				wanted[r.Offset] = true
				want = append(want, r)
			}
		}
		got, err := b.Filter(func(o RecordInfo) bool { return wanted[o.Offset] })
		if err != nil {
			t.Fatal(err)
		}
		if len(want) == 0 {
			if got != nil {
				t.Fatalf("no records selected: got %d bytes, want nil", len(got))
			}
			return
		}
		kept, err := got.Records()
		if err != nil || !reflect.DeepEqual(kept, want) {
			t.Fatalf("%v (%v), want %v", kept, err, want)
		}
		if len(want) == len(all) && !bytes.Equal(got, b) {
			t.Fatal("batch changed although all records were selected")
		}
		if got.CRC() != got.checksum() || got.Codec() != b.Codec() || got.LastOffset() != b.LastOffset() ||
			got.LastSequence() != b.LastSequence() ||
			got.ProducerID() != 4711 || got.ProducerEpoch() != 3 || got.LeaderEpoch() != 7 ||
			got.BaseTimestamp() != b.BaseTimestamp() {
			t.Fatalf("unexpected filtered header %x, original is %x", got[:HeaderBytes], b[:HeaderBytes])
		}
		maxTimestamp := int64(-1)
		for _, r := range want {
			maxTimestamp = max(maxTimestamp, r.Timestamp)
		}
		if got.MaxTimestamp() != maxTimestamp {
			t.Fatalf("largest timestamp %d, want %d", got.MaxTimestamp(), maxTimestamp)
		}
	})
}

func TestFilterRejectsMalformedBatch(t *testing.T) {
	b := Build([]Record{{Key: []byte("k"), Value: []byte("v")}, {Key: []byte("k")}})
	binary.BigEndian.PutUint32(b[countAt:], 1) // the second record becomes trailing data
	if _, err := b.Filter(func(RecordInfo) bool { return true }); err == nil {
		t.Fatal("Filter accepted trailing data")
	}
	binary.BigEndian.PutUint32(b[countAt:], 3)
	if _, err := b.Filter(func(RecordInfo) bool { return true }); err == nil {
		t.Fatal("Filter accepted a batch with a missing record")
	}
}
