package batch

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kerr"
)

// streamZstd returns a batch of one record whose zstd frame declares a 16 MiB window and no content size.
func streamZstd(t *testing.T, value []byte) Batch {
	t.Helper()
	var frame bytes.Buffer
	w := must(zstd.NewWriter(&frame, zstd.WithWindowSize(16<<20), zstd.WithEncoderConcurrency(1)))
	plain := Build([]Record{{Value: value}})
	_, err := w.Write(plain.Payload())
	if err := errors.Join(err, w.Flush(), w.Close()); err != nil {
		t.Fatal(err)
	}
	return withPayload(plain, codecZstd, frame.Bytes())
}

func TestLimitZstdWindowAcceptsLevels20To22(t *testing.T) {
	original := streamZstd(t, []byte("value"))
	for windowLog, accepted := range map[byte]bool{25: true, 26: true, 27: true, 28: false} {
		b := slices.Clone(original)
		b.Payload()[zstdWindowAt] = (windowLog - 10) << 3
		b.SetCRC()
		b.LimitZstdWindow()
		if _, err := b.Verify(VerifyOptions{MaxDecompressedBytes: 1 << 20}); (err == nil) != accepted {
			t.Errorf("window of 2^%d bytes: got error %v, want accepted = %v", windowLog, err, accepted)
		}
		want := slices.Clone(b)
		if want.SetCRC(); !bytes.Equal(b, want) {
			t.Errorf("window of 2^%d bytes: the CRC was not updated", windowLog)
		}
	}
}

// A batch that needs more than the lowered window must be rejected, because consumers could not decode it.
func TestLimitZstdWindowRejectsDistantMatch(t *testing.T) {
	for distance, want := range map[int]*kerr.Error{maxWindow - 64: nil, maxWindow + 64: kerr.MessageTooLarge} {
		value := make([]byte, distance+4096)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value[:4096])
		copy(value[distance:], value)
		b := streamZstd(t, value)
		b.LimitZstdWindow()
		_, err := b.Verify(VerifyOptions{MaxDecompressedBytes: MaxDecompressed})
		if (err == nil) != (want == nil) || err != nil && err.Kafka != want {
			t.Errorf("match at distance %d: got %v, want %v", distance, err, want)
		}
	}
}
