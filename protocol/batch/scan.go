package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
)

// ErrRecords is wrapped by errors for records that fail to decompress or do not match the batch
// header. These errors are permanent.
var ErrRecords = errors.New("batch: the records cannot be read")

// scanBytes is the size of the decompression read buffer.
const scanBytes = 32 << 10

// recordScanner streams the records of a batch through a small buffer. It is not safe for
// concurrent use.
//
// Invariants: buf[pos:] is unread uncompressed data, and read counts the bytes consumed. err
// retains the first error.
type recordScanner struct {
	buf   []byte
	pos   int
	read  int64
	err   error
	limit int64 // maximum decompressed bytes; ignored for uncompressed batches

	source            decompressor // nil if the records are not compressed
	codec             int8
	decompressedBytes int64  // total bytes read from source
	scratch           []byte // backing array of buf for compressed batches
	key               []byte // key of the last record read
	wantKeys          bool   // return keys instead of skipping them

	headers      *HeaderVisitor // may be nil
	deliveryTime DeliveryTime   // the caller resets it before each record
}

var scannerPool = sync.Pool{New: func() any { return &recordScanner{scratch: make([]byte, scanBytes)} }}

// newScanner returns a pooled scanner that decompresses at most limit bytes. The caller must close
// it.
func (b Batch) newScanner(limit int) *recordScanner {
	s := scannerPool.Get().(*recordScanner)
	*s = recordScanner{scratch: s.scratch, key: s.key[:0], codec: b.Codec(), limit: int64(limit)}
	if s.codec == codecNone {
		s.buf = b.Payload()
		return s
	}

	s.buf = s.scratch[:0]
	s.source, s.err = acquireDecompressor(s.codec, b.Payload(), limit)
	if s.err != nil {
		s.err = fmt.Errorf("%w: %w", ErrRecords, s.err)
	}
	return s
}

func (s *recordScanner) close() {
	if s.source != nil {
		releaseDecompressor(s.codec, s.source)
	}

	key := s.key
	if cap(key) > scanBytes {
		key = nil
	}
	*s = recordScanner{scratch: s.scratch, key: key}
	scannerPool.Put(s)
}

func (s *recordScanner) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("%w: "+format, append([]any{ErrRecords}, args...)...)
	}
}

// fillBuffer decompresses until n bytes are buffered or the input ends. n must not exceed
// len(scratch).
func (s *recordScanner) fillBuffer(n int) {
	if s.source == nil || s.err != nil {
		return
	}

	kept := copy(s.scratch, s.buf[s.pos:])
	s.buf = s.scratch[:kept]
	s.pos = 0

	for len(s.buf) < n && s.err == nil {
		got, err := s.source.Read(s.scratch[len(s.buf):])
		s.buf = s.scratch[:len(s.buf)+got]
		s.decompressedBytes += int64(got)
		switch {
		case s.decompressedBytes > s.limit:
			s.err = fmt.Errorf("%w: %w", ErrRecords, ErrTooLarge)
		case err == io.EOF:
			s.finishDecompression()
			return
		case err != nil && s.codec == codecZstd && s.decompressedBytes+zstdMaxBlockBytes > maxWindow:
			// The decoder does not distinguish corruption from a match outside the window. See LimitZstdWindow.
			s.err = fmt.Errorf("%w: %w of %d bytes for the zstd window (use smaller batches or a level below 20): %w",
				ErrRecords, ErrTooLarge, maxWindow, err)
		case err != nil:
			s.err = fmt.Errorf("%w: %w", ErrRecords, err)
		}
	}
}

// finishDecompression rejects trailing input and releases the decompressor.
func (s *recordScanner) finishDecompression() {
	if n := s.source.unread(); n > 0 {
		s.fail("%d trailing bytes after compressed data", n)
	}
	releaseDecompressor(s.codec, s.source)
	s.source = nil
}

// varint reads a number of at most width bytes.
func (s *recordScanner) varint(width int) int64 {
	if len(s.buf)-s.pos < binary.MaxVarintLen64 {
		s.fillBuffer(binary.MaxVarintLen64)
	}

	if s.pos < len(s.buf) && s.buf[s.pos] < 0x80 { // single-byte fast path
		v := int64(s.buf[s.pos]>>1) ^ -int64(s.buf[s.pos]&1)
		s.pos++
		s.read++
		return v
	}

	v, n := binary.Varint(s.buf[s.pos:])
	if n <= 0 || n > width {
		s.fail("varint is truncated or too long")
		return 0
	}

	s.pos += n
	s.read += int64(n)
	return v
}

// readInt32 reads a varint that must fit in 32 bits.
func (s *recordScanner) readInt32() int64 {
	v := s.varint(binary.MaxVarintLen32)
	if v < math.MinInt32 || v > math.MaxInt32 {
		s.fail("varint %d overflows int32", v)
		return 0
	}
	return v
}

// readByte reads one byte.
func (s *recordScanner) readByte() (v byte) {
	if s.pos == len(s.buf) {
		s.fillBuffer(1)
	}
	if s.pos == len(s.buf) {
		s.fail("record data is truncated")
		return 0
	}

	v = s.buf[s.pos]
	s.pos++
	s.read++
	return v
}

// skip discards n bytes.
func (s *recordScanner) skip(n int64) {
	for {
		here := min(n, int64(len(s.buf)-s.pos))
		s.pos += int(here)
		s.read += here
		n -= here
		if n == 0 {
			return
		}

		s.fillBuffer(1)
		if s.pos == len(s.buf) {
			s.fail("record data is truncated")
			return
		}
	}
}

// appendBytes appends the next n bytes to the slice. It does not preallocate because n is
// untrusted.
func (s *recordScanner) appendBytes(to []byte, n int64) []byte {
	for {
		here := min(n, int64(len(s.buf)-s.pos))
		to = append(to, s.buf[s.pos:s.pos+int(here)]...)
		s.pos += int(here)
		s.read += here
		n -= here
		if n == 0 {
			return to
		}

		s.fillBuffer(1)
		if s.pos == len(s.buf) {
			s.fail("record data is truncated")
			return to
		}
	}
}

// expectEOF records an error if unread data remains.
func (s *recordScanner) expectEOF() {
	if s.pos == len(s.buf) {
		s.fillBuffer(1)
	}
	if s.pos < len(s.buf) {
		s.fail("trailing bytes after the last record")
	}
}
