package batch

import "encoding/binary"

// Reader streams the records of a batch and decodes only those that the caller selects. It uses
// Batch.DecoderBytes of memory, plus the memory of Decode. It is not safe for concurrent use.
type Reader struct {
	batch     Batch
	scanner   *recordScanner
	remaining int32 // records after the current record
	current   RecordPosition
	end       int64 // stream position after the current record
	buf       []byte
}

// RecordPosition describes a record that has not been decoded.
type RecordPosition struct {
	Offset    int64
	Timestamp int64 // Unix milliseconds
	Size      int64 // uncompressed bytes
}

// NewReader returns a reader that is positioned before the first record. The caller must close it.
func (b Batch) NewReader() *Reader {
	return &Reader{batch: b, scanner: b.newScanner(MaxDecompressed), remaining: b.Count()}
}

// DecoderBytes returns the approximate maximum memory that the decompressor of a Reader uses.
func (b Batch) DecoderBytes() int64 {
	switch b.Codec() {
	case codecNone:
		return 0
	case codecGzip:
		return 128 << 10
	case codecSnappy: // the payload can be a single block
		return min(maxSnappyRatio*int64(len(b)), MaxDecompressed)
	}
	return maxWindow + 1<<20 // also covers two LZ4 blocks
}

// Next advances to the next record. It returns false after the last record or an error.
func (r *Reader) Next() bool {
	const maxPrefixBytes = 1 + 2*binary.MaxVarintLen64 // attributes and two deltas
	s := r.scanner
	s.skip(r.end - s.read)
	if r.remaining <= 0 || s.err != nil {
		return false
	}

	r.remaining--
	end := s.beginRecord()

	// Peek at the deltas without consuming them, because Decode parses the record from its start.
	if len(s.buf)-s.pos < maxPrefixBytes {
		s.fillBuffer(maxPrefixBytes)
	}
	prefix := cursor{Rest: s.buf[min(s.pos+1, len(s.buf)):]}
	info := r.batch.resolveDeltas(RecordInfo{Timestamp: prefix.Int(), Offset: prefix.Int()})
	if prefix.Failed {
		s.fail("record data is truncated")
	}
	if s.codec != codecNone && end > s.limit {
		s.fail("%w", ErrTooLarge)
	}
	if s.err != nil {
		r.end = s.read
		return false
	}

	r.current = RecordPosition{Offset: info.Offset, Timestamp: info.Timestamp, Size: end - s.read}
	r.end = end
	return true
}

// Position describes the current record.
func (r *Reader) Position() RecordPosition { return r.current }

// Decode returns the current record with at most maxHeaders headers, or false after an error. It
// may be called once per record, and allocates up to twice the record's size. The record's bytes
// are valid until the next call of Decode.
func (r *Reader) Decode(maxHeaders int) (Record, bool) {
	s, size := r.scanner, r.current.Size
	if s.codec == codecNone {
		start := s.pos
		s.skip(size)
		r.buf = s.buf[start:s.pos]
	} else {
		if int64(cap(r.buf)) < size {
			r.buf = make([]byte, 0, size)
		}
		r.buf = s.appendBytes(r.buf[:0], size)
	}

	record, ok := parseRecord(r.buf, maxHeaders)
	if !ok {
		s.fail("record at offset %d is malformed", r.current.Offset)
	}
	record.Offset, record.Timestamp = r.current.Offset, r.current.Timestamp
	return record, s.err == nil
}

// Err returns the first error, which wraps ErrRecords. It must be called before Close.
func (r *Reader) Err() error { return r.scanner.err }

// Close releases the decompressor.
func (r *Reader) Close() { r.scanner.close() }
