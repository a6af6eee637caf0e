package protocol

import "encoding/binary"

// reader decodes Kafka primitives from a slice. After the first failure, err is set and all reads
// return zero values.
type reader struct {
	b    []byte
	tags uint64 // total tagged fields seen
	err  error
}

func (r *reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = malformedErrorf(format, args...)
	}
	r.b = nil
}

// readBytes consumes n bytes and returns them without copying.
func (r *reader) readBytes(n int64) []byte {
	if n < 0 || n > int64(len(r.b)) {
		r.fail("field length %d exceeds the remaining %d bytes", n, len(r.b))
		return nil
	}
	s := r.b[:n]
	r.b = r.b[n:]
	return s
}

func (r *reader) int16() int16 {
	if s := r.readBytes(2); s != nil {
		return int16(binary.BigEndian.Uint16(s))
	}
	return 0
}

func (r *reader) int32() int32 {
	if s := r.readBytes(4); s != nil {
		return int32(binary.BigEndian.Uint32(s))
	}
	return 0
}

func (r *reader) uvarint() uint32 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 || v > 1<<32-1 {
		r.fail("length is not a valid 32-bit unsigned varint")
		return 0
	}
	r.b = r.b[n:]
	return uint32(v)
}

func (r *reader) nullableString() string {
	n := r.int16()
	if n < 0 {
		return ""
	}
	return string(r.readBytes(int64(n)))
}

// readLength reads a length prefix. It returns -1 for null.
func (r *reader) readLength(flexible bool, fixed func() int64) int64 {
	if flexible {
		return int64(r.uvarint()) - 1
	}
	return fixed()
}

// skip discards n bytes. It ignores the null length -1.
func (r *reader) skip(n int64) {
	if n > 0 {
		r.readBytes(n)
	}
}

// skipTags discards a tagged field section and enforces MaxTags.
func (r *reader) skipTags() {
	n := r.uvarint()
	r.tags += uint64(n)
	if r.tags > MaxTags {
		r.fail("%d tagged fields exceed the limit of %d", r.tags, MaxTags)
	}

	for ; n > 0 && r.err == nil; n-- {
		r.uvarint() // tag
		size := r.uvarint()
		r.readBytes(int64(size))
	}
}
