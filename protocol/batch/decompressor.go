package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// decompressor streams decompressed data. Instances are pooled to avoid per-batch allocation, and
// each codec bounds the memory that it retains.
type decompressor interface {
	io.Reader
	// start resets the decompressor to new input with an output limit in bytes. Passing nil
	// releases the previous input.
	start(compressed []byte, limit int) error
	// unread returns the number of unconsumed input bytes.
	unread() int
}

// decompressorPools is indexed by codec. Codec 0 has no pool.
var decompressorPools = [5]*sync.Pool{
	1: {New: func() any { return &streamDecompressor{decoder: &gzip.Reader{}} }},
	2: {New: func() any { return &snappyDecompressor{} }},
	3: {New: func() any { return &lz4Decompressor{streamDecompressor{decoder: lz4Reader{lz4.NewReader(nil)}}} }},
	4: {New: func() any { return &zstdDecompressor{streamDecompressor{decoder: newZstd()}} }},
}

// maxWindow is the maximum zstd window size. Level 19 uses this size, and RFC 8878 recommends that
// decoders support it. Without a limit, a tiny frame could force a multi-gigabyte allocation.
const maxWindow = 8 << 20

// newZstd returns a decoder that starts no goroutines.
func newZstd() *zstd.Decoder {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		panic(err) // fails only for invalid options
	}
	return d
}

// resettableReader is a reusable stream decoder.
type resettableReader interface {
	io.Reader
	Reset(io.Reader) error
}

// streamDecompressor adapts a stream decoder to decompressor.
type streamDecompressor struct {
	from    bytes.Reader
	decoder resettableReader
}

func (s *streamDecompressor) start(compressed []byte, _ int) error {
	s.from.Reset(compressed)
	if compressed == nil {
		return nil
	}
	return s.decoder.Reset(&s.from)
}

func (s *streamDecompressor) Read(p []byte) (int, error) { return s.decoder.Read(p) }

func (s *streamDecompressor) unread() int { return s.from.Len() }

// lz4Reader adapts lz4.Reader to resettableReader.
type lz4Reader struct{ *lz4.Reader }

// Reset implements resettableReader.
func (r lz4Reader) Reset(from io.Reader) error {
	r.Reader.Reset(from)
	return nil
}

// lz4Decompressor accepts only the LZ4 frames that Kafka clients can read: version 1, with
// independent blocks and no dictionary (see Kafka's Lz4BlockInputStream).
type lz4Decompressor struct{ streamDecompressor }

const (
	lz4Magic    = 0x184d2204 // little-endian
	lz4FlagMask = 0xe3       // version, independent blocks, reserved, dictionary
	lz4Flags    = 0x60       // version 1, blocks are independent
)

var errFrame = errors.New("invalid LZ4 frame: must be version 1 with independent blocks")

func (d *lz4Decompressor) start(compressed []byte, limit int) error {
	if compressed == nil {
		return d.streamDecompressor.start(nil, limit)
	}

	if len(compressed) < 5 || binary.LittleEndian.Uint32(compressed) != lz4Magic ||
		compressed[4]&lz4FlagMask != lz4Flags {
		return errFrame
	}
	return d.streamDecompressor.start(compressed, limit)
}

// snappyDecompressor decodes a raw Snappy block or the Java client's xerial framing.
type snappyDecompressor struct {
	rest         []byte // remaining compressed input
	plain        []byte // unread decompressed output
	buf          []byte // reusable output buffer
	remaining    int    // output bytes allowed before the limit
	xerialFramed bool   // input uses xerial framing
}

// xerialMagic starts the Java client's Snappy framing: magic, version:4, compatible version:4, then
// blocks of size:4 and data.
var xerialMagic = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

const (
	xerialHeader         = 16
	maxSnappyRatio       = 32      // a block that declares a higher ratio is corrupt
	maxPooledBufferBytes = 4 << 20 // larger buffers are not reused
)

func (s *snappyDecompressor) start(compressed []byte, limit int) error {
	if cap(s.buf) > maxPooledBufferBytes {
		s.buf = nil
	}

	s.rest = compressed
	s.plain = nil
	s.remaining = limit
	s.xerialFramed = bytes.HasPrefix(compressed, xerialMagic)
	if !s.xerialFramed {
		return nil
	}

	if len(compressed) < xerialHeader {
		return io.ErrUnexpectedEOF
	}
	s.rest = compressed[xerialHeader:]
	return nil
}

func (s *snappyDecompressor) Read(p []byte) (int, error) {
	for len(s.plain) == 0 {
		if len(s.rest) == 0 {
			return 0, io.EOF
		}
		block, err := s.nextBlock()
		if err != nil {
			return 0, err
		}
		if err := s.decompressBlock(block); err != nil {
			return 0, err
		}
	}

	n := copy(p, s.plain)
	s.plain = s.plain[n:]
	return n, nil
}

// nextBlock consumes and returns the next compressed block.
func (s *snappyDecompressor) nextBlock() ([]byte, error) {
	if !s.xerialFramed {
		block := s.rest
		s.rest = nil
		return block, nil
	}

	if len(s.rest) < 4 {
		return nil, io.ErrUnexpectedEOF
	}
	n := int64(binary.BigEndian.Uint32(s.rest)) + 4
	if n > int64(len(s.rest)) {
		return nil, io.ErrUnexpectedEOF
	}

	block := s.rest[4:n]
	s.rest = s.rest[n:]
	return block, nil
}

func (s *snappyDecompressor) decompressBlock(block []byte) error {
	n, err := snappy.DecodedLen(block)
	switch {
	case err != nil:
		return err
	case n > maxSnappyRatio*len(block):
		return snappy.ErrCorrupt
	case n > s.remaining:
		return ErrTooLarge
	}

	s.remaining -= n
	if cap(s.buf) < n {
		s.buf = make([]byte, n)
	}
	s.plain, err = snappy.Decode(s.buf[:n], block)
	return err
}

func (s *snappyDecompressor) unread() int { return len(s.rest) }

// acquireDecompressor returns a pooled decompressor. The caller must call releaseDecompressor.
func acquireDecompressor(codec int8, compressed []byte, limit int) (decompressor, error) {
	if codec < 1 || int(codec) >= len(decompressorPools) {
		return nil, fmt.Errorf("unknown compression codec %d", codec)
	}

	f := decompressorPools[codec].Get().(decompressor)
	if err := f.start(compressed, limit); err != nil {
		releaseDecompressor(codec, f)
		return nil, err
	}
	return f, nil
}

func releaseDecompressor(codec int8, f decompressor) {
	_ = f.start(nil, 0)
	decompressorPools[codec].Put(f)
}
