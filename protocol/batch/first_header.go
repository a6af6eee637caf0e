package batch

import "io"

// FirstHeader reads at most maxPrefixBytes of decompressed data. It skips Snappy batches larger
// than maxSnappyPrefixInput because a Snappy block cannot be partially decompressed.
const (
	maxPrefixBytes       = 32 << 10
	maxSnappyPrefixInput = 64 << 10
)

// FirstHeader returns the value of the named header in the first record. It decompresses only a
// prefix of the batch and returns false if the record extends beyond that prefix.
func (b Batch) FirstHeader(name string) ([]byte, bool) {
	c := cursor{b: b.payloadPrefix()}
	n := c.varint()
	if c.bad || n <= 0 || n > int64(len(c.b)) {
		return nil, false
	}
	c.b = c.b[1:n] // attributes are unused
	c.varint()
	c.varint()
	c.bytes()
	c.bytes()
	for left := c.varint(); left > 0 && !c.bad; left-- {
		key, value := c.bytes(), c.bytes()
		if string(key) == name && !c.bad {
			return value, true
		}
	}
	return nil, false
}

// payloadPrefix returns a prefix of the uncompressed records, or nil if decompression fails or is
// too expensive.
func (b Batch) payloadPrefix() []byte {
	switch b.Codec() {
	case 0:
		return b.Payload()
	case 2:
		if len(b) > maxSnappyPrefixInput {
			return nil
		}
	}
	f, err := acquireDecompressor(b.Codec(), b.Payload(), maxSnappyPrefixInput*maxSnappyRatio)
	if err != nil {
		return nil
	}
	defer releaseDecompressor(b.Codec(), f)
	plain := make([]byte, maxPrefixBytes)
	got, _ := io.ReadFull(f, plain) // bytes read before an error are usable
	return plain[:got]
}
