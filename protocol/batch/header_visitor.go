package batch

import "encoding/binary"

// HeaderVisitor receives the record headers with one name while Verify scans a batch.
type HeaderVisitor struct {
	Name string // at most 1 KiB
	// Visit receives each non-null value of up to 1 KiB, in batch order, and must not retain it. The
	// batch can still fail verification.
	Visit func(value []byte)
}

// peekHeader passes the next header to s.headers if its name matches. It starts after the length of
// the name and consumes nothing.
func (s *recordScanner) peekHeader(nameBytes int64) {
	name := s.headers.Name
	if nameBytes != int64(len(name)) {
		return
	}

	if maxBytes := len(name) + binary.MaxVarintLen32 + maxHeaderValueBytes; len(s.buf)-s.pos < maxBytes {
		s.fillBuffer(maxBytes)
	}

	rest := s.buf[s.pos:]
	if len(rest) < len(name) || string(rest[:len(name)]) != name {
		return
	}

	c := cursor{b: rest[len(name):]}
	if value := c.bytes(); !c.bad && value != nil && len(value) <= maxHeaderValueBytes {
		s.headers.Visit(value)
	}
}
