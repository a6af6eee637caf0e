package batch

import "encoding/binary"

// maxHeaderValueBytes is the maximum size of a header value that a scan reports.
const maxHeaderValueBytes = 1 << 10

// HeaderVisitor receives the record headers with one name while Verify scans a batch.
type HeaderVisitor struct {
	Name string // at most 1 KiB
	// Visit receives each non-null value of up to 1 KiB, in batch order, and must not retain it. The
	// batch can still fail verification.
	Visit func(value []byte)
}

// visitHeader notes the next header if it is a delivery time, and passes it to s.headers if its name
// matches. It starts after the length of the name and consumes nothing.
func (s *recordScanner) visitHeader(nameBytes int64) {
	if nameBytes == int64(len(DeliveryTimeHeader)) {
		if value := s.peekHeader(DeliveryTimeHeader); value != nil {
			s.deliveryTime.AddHeader(value)
		}
	}

	if s.headers != nil && nameBytes == int64(len(s.headers.Name)) {
		if value := s.peekHeader(s.headers.Name); value != nil {
			s.headers.Visit(value)
		}
	}
}

// peekHeader returns the value of the next header, whose name has the length of name. It returns nil
// if the name differs, or if the value is null or too large.
func (s *recordScanner) peekHeader(name string) []byte {
	if maxBytes := len(name) + binary.MaxVarintLen32 + maxHeaderValueBytes; len(s.buf)-s.pos < maxBytes {
		s.fillBuffer(maxBytes)
	}

	rest := s.buf[s.pos:]
	if len(rest) < len(name) || string(rest[:len(name)]) != name {
		return nil
	}

	c := cursor{Rest: rest[len(name):]}
	if value := c.bytes(); !c.Failed && len(value) <= maxHeaderValueBytes {
		return value
	}
	return nil
}
