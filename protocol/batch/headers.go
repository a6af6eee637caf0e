package batch

import "encoding/binary"

// maxHeaderValueBytes is the maximum size of a header value that Headers and Verify report.
const maxHeaderValueBytes = 1 << 10

// Headers calls f, in offset order, for each record with the named header, until f returns false.
// value is the first matching header's value and is valid only during the call. Values over 1 KiB
// are treated as absent. Records are streamed, so memory use is bounded.
func (b Batch) Headers(name string, f func(offset int64, value []byte) (more bool)) error {
	s := b.newScanner(MaxDecompressed)
	defer s.close()

	var scratch []byte
	previous := int64(-1)
	for range b.Count() {
		end := s.beginRecord()
		s.readByte() // attributes are unused
		s.varint(binary.MaxVarintLen64)
		offset := s.readInt32()
		if offset <= previous || offset > int64(b.LastOffsetDelta()) { // Imported batches are not verified.
			s.fail("offset delta %d is out of order", offset)
		}
		previous = offset

		for range 2 { // key and value
			s.skip(max(s.readLength(end), 0))
		}
		value := s.findHeader(end, name, &scratch)
		if s.read > end {
			s.fail("record exceeds its declared length")
		}
		if s.err != nil {
			return s.err
		}

		s.skip(end - s.read)
		if value != nil && !f(b.BaseOffset()+offset, value) {
			return nil
		}
	}
	return s.err
}

// findHeader returns the value of the first header with the given name, or nil if it is absent or
// too large.
func (s *recordScanner) findHeader(end int64, name string, scratch *[]byte) []byte {
	for left := s.readInt32(); left > 0 && s.err == nil; left-- {
		found := false
		if n := max(s.readLength(end), 0); n == int64(len(name)) {
			*scratch = s.appendBytes((*scratch)[:0], n)
			found = string(*scratch) == name
		} else {
			s.skip(n)
		}

		n := max(s.readLength(end), 0)
		switch {
		case !found:
			s.skip(n)
		case n > maxHeaderValueBytes:
			return nil
		default:
			*scratch = s.appendBytes((*scratch)[:0], n)
			return *scratch
		}
	}
	return nil
}
