package batch

// Constants of the zstd frame format (RFC 8878, section 3.1.1).
const (
	codecZstd         = 4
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
	frame := b.Payload()
	if b.Codec() != codecZstd || len(frame) <= zstdWindowAt || string(frame[:zstdFlagsAt]) != zstdMagic ||
		frame[zstdFlagsAt]&zstdSingleSegment != 0 {
		return
	}
	if w := frame[zstdWindowAt]; w > zstdWindow8MiB && w <= zstdWindow128MiB {
		frame[zstdWindowAt] = zstdWindow8MiB
		b.SetCRC()
	}
}
