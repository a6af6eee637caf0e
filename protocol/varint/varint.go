package varint

import "encoding/binary"

// Append appends the values as signed varints.
func Append(b []byte, values ...int64) []byte {
	for _, v := range values {
		b = binary.AppendVarint(b, v)
	}
	return b
}

// Reader decodes varints. A read of truncated or invalid input returns 0 and sets Failed, so the
// caller can check once after all reads.
type Reader struct {
	Rest   []byte // unread input
	Failed bool
}

// Uint reads an unsigned varint.
func (r *Reader) Uint() uint64 {
	v, n := binary.Uvarint(r.Rest)
	r.advance(n)
	return v
}

// Int reads a signed varint.
func (r *Reader) Int() int64 {
	v, n := binary.Varint(r.Rest)
	r.advance(n)
	return v
}

func (r *Reader) advance(n int) {
	if n <= 0 {
		r.Failed = true
		return
	}
	r.Rest = r.Rest[n:]
}

// Count reads the signed length of a list whose elements have at least minBytes each. It fails if
// the unread input is too short for that list.
func (r *Reader) Count(minBytes int) int {
	n := r.Int()
	if n < 0 || n > int64(len(r.Rest)/minBytes) {
		r.Failed = true
		return 0
	}
	return int(n)
}
