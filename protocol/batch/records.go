package batch

import (
	"fmt"
	"math"

	"github.com/troupe-mq/troupe/protocol/varint"
)

// Header is a header of a record.
type Header struct {
	Key   string
	Value []byte // nil for null
}

// Record is a record of a batch.
type Record struct {
	Offset    int64
	Timestamp int64  // Unix milliseconds
	Key       []byte // nil for null
	Value     []byte // nil for null
	Headers   []Header
}

// decompressPayload returns the uncompressed encoding of the records.
func (b Batch) decompressPayload() ([]byte, error) {
	out, err := Decompress(b.Codec(), b.Payload(), MaxDecompressed)
	if err != nil {
		return nil, fmt.Errorf("%w: decompress: %w", ErrRecords, err)
	}
	return out, nil
}

// Records decodes all records, which may alias b. Small records need about 15 times their encoded
// size in memory; use Each to process records individually.
func (b Batch) Records() ([]Record, error) {
	var records []Record
	err := b.Each(func(r Record) bool {
		if records == nil {
			records = make([]Record, 0, b.Count())
		}
		records = append(records, r)
		return true
	})
	if err != nil {
		return nil, err
	}
	return records, nil
}

// Each calls f with the records in order, until f returns false. Their bytes may alias the batch's.
func (b Batch) Each(f func(Record) (more bool)) error { return b.EachWithMaxHeaders(math.MaxInt, f) }

// EachWithMaxHeaders is like Each but returns at most maxHeaders headers per record. A small
// compressed batch can contain millions of headers that need far more memory once decoded.
func (b Batch) EachWithMaxHeaders(maxHeaders int, f func(Record) (more bool)) error {
	rest, err := b.decompressPayload()
	if err != nil {
		return err
	}

	// Reject an impossible count before f runs, because Records allocates for the declared count.
	if int64(b.Count())*minRecordBytes > int64(len(rest)) {
		return ErrRecords
	}

	for range b.Count() {
		r, size, err := b.parseFirstRecord(rest, maxHeaders)
		if err != nil {
			return err
		}
		if !f(r) {
			return nil
		}
		rest = rest[size:]
	}
	return nil
}

// cursor reads the fields of an uncompressed record.
type cursor struct{ varint.Reader }

// bytes reads a byte string; nil for null.
func (c *cursor) bytes() []byte {
	n := c.Int()
	if n < 0 || c.Failed {
		return nil
	}
	if n > int64(len(c.Rest)) {
		c.Failed = true
		return nil
	}

	v := c.Rest[:n:n]
	c.Rest = c.Rest[n:]
	return v
}

// parseRecord decodes a record after its length prefix, retaining at most maxHeaders headers. The
// offset and timestamp are deltas.
func parseRecord(b []byte, maxHeaders int) (Record, bool) {
	if len(b) == 0 {
		return Record{}, false
	}

	c := &cursor{Rest: b[1:]} // attributes are unused
	r := Record{Timestamp: c.Int(), Offset: c.Int(), Key: c.bytes(), Value: c.bytes()}
	n := c.Int()
	if c.Failed || n < 0 || n > int64(len(c.Rest)) {
		return r, false
	}

	for ; n > 0 && !c.Failed; n-- {
		key, value := c.bytes(), c.bytes()
		if len(r.Headers) < maxHeaders {
			r.Headers = append(r.Headers, Header{Key: string(key), Value: value})
		}
	}
	return r, !c.Failed && len(c.Rest) == 0
}
