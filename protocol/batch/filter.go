package batch

import (
	"encoding/binary"
	"fmt"
)

// Filter returns a batch with the records for which keep returns true: b itself if all match, or
// nil if none do. Like Kafka's log cleaner, it preserves the record bytes, codec, offsets, sequence
// numbers, base timestamp and last offset, even if the last record is removed. It buffers the
// retained records only if some records are removed.
func (b Batch) Filter(keep func(RecordInfo) bool) (Batch, error) {
	var retain []bool
	count, maxTimestamp := int32(0), int64(-1)
	err := b.EachRecordInfo(func(o RecordInfo) bool {
		retain = append(retain, keep(o))
		if retain[len(retain)-1] {
			maxTimestamp = max(maxTimestamp, o.Timestamp)
			count++
		}
		return true
	})

	switch {
	case err != nil:
		return nil, err
	case count == b.Count():
		return b, nil
	case count == 0:
		return nil, nil
	}

	kept, err := b.copyRetainedRecords(retain)
	if err != nil {
		return nil, err
	}
	return b.withRecords(kept, count, maxTimestamp)
}

// copyRetainedRecords returns the uncompressed encoding of each record i for which retain[i] is
// true.
func (b Batch) copyRetainedRecords(retain []bool) (kept []byte, err error) {
	s := b.newScanner(MaxDecompressed)
	defer s.close()

	for _, retained := range retain {
		size := s.readInt32()
		if retained {
			kept = s.appendBytes(binary.AppendVarint(kept, size), size)
		} else {
			s.skip(size)
		}
	}
	return kept, s.err
}

// parseFirstRecord decodes the first record in rest and returns it with its encoded size. headers
// limits the number of headers returned.
func (b Batch) parseFirstRecord(rest []byte, headers int) (Record, int, error) {
	n, used := binary.Varint(rest)
	if used <= 0 || n < 0 || n > int64(len(rest)-used) {
		return Record{}, 0, ErrRecords
	}

	r, ok := parseRecord(rest[used:used+int(n)], headers)
	if !ok {
		return Record{}, 0, ErrRecords
	}

	r.Offset += b.BaseOffset()
	r.Timestamp += b.BaseTimestamp()
	if b.AppendTime() {
		r.Timestamp = b.MaxTimestamp()
	}
	return r, used + int(n), nil
}

// withRecords returns a copy of the batch with its records replaced and compressed with the same
// codec.
func (b Batch) withRecords(records []byte, count int32, maxTimestamp int64) (Batch, error) {
	records, err := compress(b.Codec(), records)
	if err != nil {
		return nil, fmt.Errorf("batch: compress: %w", err)
	}

	out := make(Batch, 0, HeaderBytes+len(records))
	out = append(out, b[:HeaderBytes]...)
	out = append(out, records...)
	binary.BigEndian.PutUint32(out[countAt:], uint32(count))
	binary.BigEndian.PutUint64(out[maxTimeAt:], uint64(maxTimestamp))
	out.setLengthAndCRC()
	return out, nil
}
