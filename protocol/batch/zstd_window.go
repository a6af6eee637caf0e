package batch

import (
	"bytes"
	"io"
)

// Constants of the zstd frame format (RFC 8878, section 3.1.1).
const (
	zstdMagic         = "\x28\xb5\x2f\xfd"
	zstdFlagsAt       = 4
	zstdWindowAt      = 5
	zstdSingleSegment = 1 << 5 // flag: the frame has no window descriptor
	zstdMaxBlockBytes = 128 << 10

	// Window descriptors, which are ordered like the sizes that they encode.
	zstdWindow8MiB   = (23 - 10) << 3 // maxWindow
	zstdWindow128MiB = (27 - 10) << 3 // level 22, and the maximum that Kafka decodes
)

// LimitZstdWindow lowers the window size that a zstd batch declares to maxWindow, and updates the CRC. Streaming
// encoders, such as the Java client's, declare 32 to 128 MiB at levels 20 to 22 even for a few bytes of input.
//
// The caller must call Check first and Verify afterwards. Verify fails if the data needs the larger window, which is
// possible only if it decompresses to more than maxWindow bytes.
func (b Batch) LimitZstdWindow() {
	if b.Codec() == codecZstd && declaresLargeWindow(b.Payload()) {
		b.Payload()[zstdWindowAt] = zstdWindow8MiB
		b.SetCRC()
	}
}

func declaresLargeWindow(frame []byte) bool {
	if len(frame) <= zstdWindowAt || string(frame[:zstdFlagsAt]) != zstdMagic {
		return false
	}

	hasWindow := frame[zstdFlagsAt]&zstdSingleSegment == 0
	window := frame[zstdWindowAt]
	return hasWindow && window > zstdWindow8MiB && window <= zstdWindow128MiB
}

// zstdDecompressor decodes as if LimitZstdWindow had been called, because imported batches are
// stored unchanged.
type zstdDecompressor struct{ streamDecompressor }

func (z *zstdDecompressor) start(compressed []byte, limit int) error {
	if !declaresLargeWindow(compressed) {
		return z.streamDecompressor.start(compressed, limit)
	}

	header := append(bytes.Clone(compressed[:zstdWindowAt]), zstdWindow8MiB)
	z.from.Reset(compressed[len(header):])
	return z.decoder.Reset(io.MultiReader(bytes.NewReader(header), &z.from))
}
