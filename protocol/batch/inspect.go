package batch

import "encoding/binary"

// Field is a record's key or value, together with the header that describes it.
type Field struct {
	Data   []byte // nil for null
	Header []byte // value of the last header with the selected name, or nil
}

// Inspector streams the keys and values of a batch with bounded memory. Its arrays describe the key
// and then the value. It is not safe for concurrent use.
type Inspector struct {
	MaxBytes    [2]int // Data and Header are truncated to this length
	HeaderNames [2]string
	// Visit receives each well-formed record until it returns false. It must not retain the fields.
	Visit func(*[2]Field) (more bool)

	fields  [2]Field
	buffers [2]Field // back the fields of a compressed batch
}

// Inspect passes the records of a verified batch to in, starting with the record at index from.
func (b Batch) Inspect(from int32, in *Inspector) error {
	s := b.newScanner(MaxDecompressed)
	defer s.close()

	for i, more := int32(0), true; i < b.Count() && more && s.err == nil; i++ {
		if i < from {
			s.skip(s.readInt32())
		} else {
			_, more = s.inspectRecord(in)
		}
	}
	return s.err
}

// inspectRecord is like readRecordInfo, but also passes the record to in. The key may be truncated.
func (s *recordScanner) inspectRecord(in *Inspector) (o RecordInfo, more bool) {
	end := s.beginRecord()
	if !s.readBufferedFields(end, in, &o) {
		s.readByte() // attributes are unused
		o.Timestamp = s.varint(binary.MaxVarintLen64)
		o.Offset = s.readInt32()
		for i := range in.fields {
			in.fields[i] = Field{Data: s.readPrefix(s.readLength(end), in.MaxBytes[i], &in.buffers[i].Data)}
		}
		s.readHeaders(end, in)
	}

	o.Key = in.fields[0].Data
	o.Tombstone = in.fields[1].Data == nil
	if s.read != end {
		s.fail("record is %d bytes shorter than its declared length", end-s.read)
	}
	return o, s.err == nil && in.Visit(&in.fields)
}

// readBufferedFields is the fast path of inspectRecord. It reads a buffered, well-formed record
// with short varints and without headers. For any other record, it consumes nothing and returns
// false.
func (s *recordScanner) readBufferedFields(end int64, in *Inspector, o *RecordInfo) bool {
	size := int(end - s.read)
	isBuffered := size <= len(s.buf)-s.pos
	// A record without headers ends with a header count of zero.
	if s.err != nil || !isBuffered || s.buf[s.pos+size-1] != 0 {
		return false
	}

	b := s.buf[s.pos : s.pos+size]
	timestamp, at := shortVarint(b, 1)
	offset, at := shortVarint(b, at)

	for i := range in.fields {
		var n int
		n, at = shortVarint(b, at)
		if n < -1 || n > size-at {
			return false
		}
		in.fields[i] = (Field{})
		if n >= 0 {
			in.fields[i].Data = b[at : at+min(n, in.MaxBytes[i])]
			at += n
		}
	}

	if at != size-1 { // the header count
		return false
	}

	o.Timestamp = int64(timestamp)
	o.Offset = int64(offset)
	s.pos += size
	s.read = end
	return true
}

// shortVarint decodes a varint of one or two bytes that starts before the last byte of b. On
// failure, next is len(b).
func shortVarint(b []byte, at int) (v, next int) {
	// If both bytes have their continuation bit set, the varint is longer than two bytes.
	if at+1 >= len(b) || b[at]&b[at+1] >= 0x80 {
		return 0, len(b)
	}
	if v = int(b[at]); v >= 0x80 {
		at++
		v = v&0x7f | int(b[at])<<7
	}
	return v>>1 ^ -(v & 1), at + 1 // zigzag decoding
}

// inspectHeader reads a header, starting after the length of its name.
func (s *recordScanner) inspectHeader(in *Inspector, nameBytes, end int64) {
	name := s.readPrefix(nameBytes, max(len(in.HeaderNames[0]), len(in.HeaderNames[1]))+1, &s.key)
	n := s.readLength(end)

	for i := range in.fields {
		if string(name) == in.HeaderNames[i] {
			in.fields[i].Header = s.readPrefix(n, in.MaxBytes[i], &in.buffers[i].Header)
			return
		}
	}
	s.skip(max(n, 0))
}

// readPrefix consumes n bytes and returns at most limit of them. The result aliases the batch or
// buffer, and is nil only if n is negative.
func (s *recordScanner) readPrefix(n int64, limit int, buffer *[]byte) []byte {
	if n < 0 {
		return nil
	}

	if s.codec == codecNone {
		at := s.pos
		s.skip(n)
		return s.buf[at : at+min(s.pos-at, limit)]
	}

	size := min(n, int64(limit))
	*buffer = s.appendBytes((*buffer)[:0], size)
	s.skip(n - size)
	if size == 0 {
		return skippedKey
	}
	return *buffer
}
