package batch

import (
	"encoding/binary"
	"math"
)

// Empty returns a batch without records, producer or timestamp that covers offsets [base, next), so
// a consumer resumes at next. It covers at most the first 2³¹ offsets of the range.
func Empty(base, next int64, epoch int32) Batch {
	b := make(Batch, HeaderBytes)
	b[magicAt] = 2

	// The base timestamp, producer ID, producer epoch and sequence are -1, which means unset.
	for _, at := range []int{baseTimeAt, producerAt} {
		binary.BigEndian.PutUint64(b[at:], math.MaxUint64)
	}
	binary.BigEndian.PutUint16(b[producerEpochAt:], math.MaxUint16)
	binary.BigEndian.PutUint32(b[sequenceAt:], math.MaxUint32)

	b.SetBaseOffset(base)
	b.SetLeaderEpoch(epoch)
	binary.BigEndian.PutUint32(b[deltaAt:], uint32(min(next-base-1, math.MaxInt32)))
	b.markEmpty()
	return b
}

// WithoutRecords returns an empty copy of the batch with the same offsets, epoch and producer.
// Kafka's log cleaner retains the last batch of a log in this form.
func (b Batch) WithoutRecords() Batch {
	out := append(Batch(nil), b[:HeaderBytes]...)
	binary.BigEndian.PutUint16(out[attributeAt:], uint16(out.Attributes()&^codecMask))
	out.markEmpty()
	return out
}

// markEmpty updates the header to describe zero records.
func (b Batch) markEmpty() {
	binary.BigEndian.PutUint64(b[maxTimeAt:], math.MaxUint64) // -1: no timestamp
	binary.BigEndian.PutUint32(b[countAt:], 0)
	b.setLengthAndCRC()
}
