package batch

import "testing"

func TestDecompressLowersDeclaredZstdWindow(t *testing.T) {
	frame := append([]byte(zstdMagic), 0, zstdWindow128MiB, 1<<3|1, 0, 0, 'x') // one raw block
	got, err := Decompress(codecZstd, frame, 100)
	if string(got) != "x" || frame[zstdWindowAt] != zstdWindow128MiB {
		t.Errorf("got %q, %v and frame %x; want x and an unchanged frame", got, err, frame)
	}
}

func TestEachDeliveryTimeRejectsUnorderedOffsets(t *testing.T) {
	for _, delta := range []byte{0, 1, 2} {
		b := Build(make([]Record, 2))
		b.Payload()[minRecordBytes+3] = 2 * delta // zigzag encoding in the second record
		if err := b.EachDeliveryTime(nil); (err == nil) != (delta == 1) {
			t.Errorf("offset deltas 0 and %d: %v", delta, err)
		}
	}
}
