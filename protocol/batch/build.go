package batch

import (
	"encoding/binary"
	"fmt"
)

// Build encodes records as an uncompressed batch without a producer ID. It assigns consecutive
// offsets from 0 and computes the maximum timestamp. records must not be empty.
func Build(records []Record) Batch {
	base, maxTimestamp := records[0].Timestamp, records[0].Timestamp
	for _, r := range records {
		maxTimestamp = max(maxTimestamp, r.Timestamp)
	}

	b := make(Batch, HeaderBytes)
	for i, r := range records {
		b = appendRecord(b, int64(i), r.Timestamp-base, r)
	}

	// The leader epoch, producer ID, producer epoch and sequence are -1, which means unset.
	b[magicAt] = 2
	binary.BigEndian.PutUint32(b[epochAt:], 0xffffffff)
	binary.BigEndian.PutUint32(b[deltaAt:], uint32(len(records)-1))
	binary.BigEndian.PutUint64(b[baseTimeAt:], uint64(base))
	binary.BigEndian.PutUint64(b[maxTimeAt:], uint64(maxTimestamp))
	binary.BigEndian.PutUint64(b[producerAt:], ^uint64(0))
	binary.BigEndian.PutUint16(b[producerEpochAt:], 0xffff)
	binary.BigEndian.PutUint32(b[sequenceAt:], 0xffffffff)
	binary.BigEndian.PutUint32(b[countAt:], uint32(len(records)))
	b.setLengthAndCRC()
	return b
}

// setLengthAndCRC finalizes the header after the payload changes.
func (b Batch) setLengthAndCRC() {
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-prefixBytes))
	b.SetCRC()
}

func appendRecord(b []byte, offset, timestamp int64, r Record) []byte {
	body := []byte{0} // attributes are unused
	body = binary.AppendVarint(body, timestamp)
	body = binary.AppendVarint(body, offset)
	body = appendBytes(body, r.Key)
	body = appendBytes(body, r.Value)
	body = binary.AppendVarint(body, int64(len(r.Headers)))
	for _, h := range r.Headers {
		body = appendBytes(body, []byte(h.Key))
		body = appendBytes(body, h.Value)
	}

	b = binary.AppendVarint(b, int64(len(body)))
	return append(b, body...)
}

func appendBytes(b, v []byte) []byte {
	if v == nil {
		return binary.AppendVarint(b, -1)
	}
	b = binary.AppendVarint(b, int64(len(v)))
	return append(b, v...)
}

// Recompress returns the batch with its records in another codec (0 none, 1 gzip, 2 snappy, 3 lz4,
// 4 zstd).
func (b Batch) Recompress(codec int8) (Batch, error) { return b.RecompressLevel(codec, 0) }

// RecompressLevel is like Recompress with a Kafka compression level. Level 0 is the codec's default.
func (b Batch) RecompressLevel(codec int8, level int) (Batch, error) {
	records, err := b.decompressPayload()
	if err != nil {
		return nil, err
	}
	if records, err = compressLevel(codec, level, records); err != nil {
		return nil, fmt.Errorf("batch: compress: %w", err)
	}

	out := make(Batch, 0, HeaderBytes+len(records))
	out = append(out, b[:HeaderBytes]...)
	out = append(out, records...)
	attributes := b.Attributes()&^codecMask | int16(codec)
	binary.BigEndian.PutUint16(out[attributeAt:], uint16(attributes))
	out.setLengthAndCRC()
	return out, nil
}
