package batch

import "encoding/binary"

// RecordInfo describes a record without its value and headers, which are skipped to save memory.
type RecordInfo struct {
	Offset    int64
	Timestamp int64  // Unix milliseconds
	Key       []byte // nil for null; valid until the next record is read
	Tombstone bool   // the value is null
}

// EachRecordInfo calls f for each record in order until f returns false. It buffers only the
// decoder window, a small read buffer and one key. An error that wraps ErrRecords means that the
// batch is malformed; f may already have been called.
func (b Batch) EachRecordInfo(f func(RecordInfo) (more bool)) error {
	s := b.newScanner(MaxDecompressed)
	defer s.close()
	s.wantKeys = true

	for range b.Count() {
		o := s.readRecordInfo()
		if s.err != nil {
			return s.err
		}
		if !f(b.resolveDeltas(o)) {
			return nil
		}
	}

	s.expectEOF()
	return s.err
}

// resolveDeltas converts a record's offset and timestamp deltas to absolute values.
func (b Batch) resolveDeltas(o RecordInfo) RecordInfo {
	o.Offset += b.BaseOffset()
	o.Timestamp += b.BaseTimestamp()
	if b.AppendTime() {
		o.Timestamp = b.MaxTimestamp()
	}
	return o
}

// minRecordBytes is the minimum encoded record size: one byte each for the length, attributes, two
// deltas, key, value and header count.
const minRecordBytes = 7

// skippedKey is the placeholder for a non-null key that was skipped or is empty.
var skippedKey = []byte{}

// readRecordInfo reads the next record, leaving its offset and timestamp as deltas. It validates
// all lengths and rejects null header keys.
func (s *recordScanner) readRecordInfo() (o RecordInfo) {
	end := s.beginRecord()
	s.readByte() // attributes are unused
	o.Timestamp = s.varint(binary.MaxVarintLen64)
	o.Offset = s.readInt32()

	if n := s.readLength(end); n >= 0 {
		o.Key = s.readKey(n)
	}

	n := s.readLength(end)
	o.Tombstone = n < 0
	if n > 0 {
		s.skip(n)
	}

	s.readHeaders(end, nil)
	if s.read != end {
		s.fail("record is %d bytes shorter than its declared length", end-s.read)
	}
	return o
}

// beginRecord reads a record's length and returns the stream position of its end.
func (s *recordScanner) beginRecord() (end int64) {
	size := s.readInt32()
	if size < minRecordBytes-1 { // The length excludes its own byte.
		s.fail("invalid record length %d", size)
	}
	return s.read + size
}

// readLength reads the length of a field that must not extend past end. It returns -1 for null or
// on error.
func (s *recordScanner) readLength(end int64) int64 {
	n := s.readInt32()
	if n < -1 || n > end-s.read {
		s.fail("invalid field length %d: record has %d bytes remaining", n, end-s.read)
	}
	if s.err != nil {
		return -1
	}
	return n
}

func (s *recordScanner) readKey(n int64) []byte {
	switch {
	case !s.wantKeys:
		s.skip(n)
		return skippedKey
	case s.source == nil && s.codec == codecNone:
		at := s.pos
		s.skip(n)
		return s.buf[at:s.pos:s.pos]
	}

	s.key = s.appendBytes(s.key[:0], n)
	if s.key == nil {
		return skippedKey
	}
	return s.key
}

// readHeaders validates a record's headers. It discards them unless in selects them. in may be nil.
func (s *recordScanner) readHeaders(end int64, in *Inspector) {
	// Each header needs at least two bytes, for the lengths of its key and value.
	n := s.readInt32()
	if n < 0 || n > (end-s.read)/2 {
		s.fail("invalid header count %d: record has %d bytes remaining", n, end-s.read)
	}

	for ; n > 0 && s.err == nil; n-- {
		key := s.readLength(end)
		if key < 0 {
			s.fail("record header has a null key")
			return
		}

		s.visitHeader(key)
		if in != nil {
			s.inspectHeader(in, key, end)
			continue
		}

		s.skip(key)
		if value := s.readLength(end); value > 0 {
			s.skip(value)
		}
	}
}
