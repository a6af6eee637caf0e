package protocol

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

func frameOf(body []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

func allowGrowth(int) error { return nil }

func TestReadFrameRoundTrip(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		body := make([]byte, rapid.IntRange(minHeaderBytes, 40*initialFrameBytes).Draw(t, "size"))
		for i := range body {
			body[i] = byte(i * 7)
		}
		reserved := 0
		got, err := ReadFrame(iotest.HalfReader(bytes.NewReader(frameOf(body))), 1<<20, func(n int) error {
			reserved += n
			return nil
		})
		if err != nil || !bytes.Equal(got, body) {
			t.Fatalf("got %d bytes and %v, sent %d", len(got), err, len(body))
		}
		if reserved != len(body) {
			t.Fatalf("reserved %d bytes, want %d", reserved, len(body))
		}
	})
}

func TestReadFrameRejectsInvalidSizes(t *testing.T) {
	for _, size := range []uint32{0, 7, 1<<20 + 1, 1 << 31, 0xffffffff} {
		_, err := ReadFrame(bytes.NewReader(binary.BigEndian.AppendUint32(nil, size)), 1<<20, allowGrowth)
		if !errors.Is(err, ErrMalformed) {
			t.Errorf("size %d: %v, want ErrMalformed", int32(size), err)
		}
	}
}

func TestReadFrameEOF(t *testing.T) {
	whole := frameOf(make([]byte, 100))
	for n := range len(whole) {
		want := io.ErrUnexpectedEOF
		if n == 0 {
			want = io.EOF
		}
		if _, err := ReadFrame(bytes.NewReader(whole[:n]), 1<<20, allowGrowth); err != want {
			t.Errorf("after %d bytes: %v, want %v", n, err, want)
		}
	}
}

func TestReadFrameAllocatesIncrementally(t *testing.T) {
	reserved := 0
	truncated := append(binary.BigEndian.AppendUint32(nil, 100<<20), make([]byte, 1000)...)
	_, err := ReadFrame(bytes.NewReader(truncated), 100<<20, func(n int) error { reserved += n; return nil })
	if err != io.ErrUnexpectedEOF || reserved > initialFrameBytes {
		t.Fatalf("got %v with %d bytes reserved, want ErrUnexpectedEOF and only the initial buffer", err, reserved)
	}
}

func TestReadFrameReturnsGrowError(t *testing.T) {
	growErr := errors.New("no memory")
	_, err := ReadFrame(bytes.NewReader(frameOf(make([]byte, 100))), 1<<20, func(int) error { return growErr })
	if err != growErr {
		t.Fatalf("got %v, want the error from grow", err)
	}
}

func FuzzReadFrame(f *testing.F) {
	f.Add(frameOf(make([]byte, 20)))
	f.Add([]byte{0x7f, 0xff, 0xff, 0xff, 1, 2, 3})
	f.Fuzz(func(t *testing.T, stream []byte) {
		reserved := 0
		frame, err := ReadFrame(bytes.NewReader(stream), 1<<24, func(n int) error { reserved += n; return nil })
		if err == nil && !bytes.Equal(frame, stream[4:4+len(frame)]) {
			t.Fatal("frame differs from input")
		}
		if reserved > initialFrameBytes+growthFactor*len(stream) {
			t.Fatalf("reserved %d bytes for %d bytes of input", reserved, len(stream))
		}
	})
}
