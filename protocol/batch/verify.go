package batch

import (
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// VerifyOptions holds a topic's constraints on produced records.
type VerifyOptions struct {
	RequireKey bool // reject null keys
	// Inclusive timestamp bounds in Unix milliseconds. -1 (no timestamp) is always accepted.
	MinTimestamp, MaxTimestamp int64
	MaxDecompressedBytes       int // limit on the decompressed size of the records
	Delays                     DelayLimit
	// Inspector, if set, receives the records without a second decompression.
	Inspector *Inspector
	Headers   *HeaderVisitor // may be nil
}

// RejectReason identifies the constraint that a record violates.
type RejectReason int8

// Reasons for rejecting an individual record of a well-formed batch.
const (
	MissingKey RejectReason = iota + 1 // null key in a compacted topic
	InvalidTimestamp
	DelayExceedsRetention // see DelayLimit
)

// InvalidRecord identifies a rejected record.
type InvalidRecord struct {
	Index     int32 // zero-based position in the batch
	Reason    RejectReason
	Timestamp int64 // Unix milliseconds
}

// maxInvalidRecords limits the invalid records reported per batch. Batches rarely contain more
// records (librdkafka's default limit is 10,000).
const maxInvalidRecords = 10_000

// VerifyResult is the result of verifying a well-formed batch.
type VerifyResult struct {
	MaxTimestamp int64           // maximum record timestamp, or -1 if no record has a timestamp
	Invalid      []InvalidRecord // in batch order, limited to maxInvalidRecords
}

// Verify decompresses and validates the records of a batch that passed Check. It returns an error
// if the count or a length is wrong, offset deltas are not consecutive from 0, a header key is
// null, or trailing data exists. Records that violate d are listed in the result.
func (b Batch) Verify(d VerifyOptions) (VerifyResult, *protocol.Error) {
	s := b.newScanner(d.MaxDecompressedBytes)
	defer s.close()
	s.headers = d.Headers

	v := VerifyResult{MaxTimestamp: -1}
	inspecting := d.Inspector != nil
	for i := range b.Count() {
		s.deliveryTime = 0
		var o RecordInfo
		if inspecting {
			o, inspecting = s.inspectRecord(d.Inspector)
		} else {
			o = s.readRecordInfo()
		}

		if s.err == nil && o.Offset != int64(i) {
			s.fail("record %d has the offset delta %d", i, o.Offset)
		}
		if s.err != nil {
			return v, b.toProtocolError(s.err, i)
		}
		v.addRecord(i, o, b.BaseTimestamp(), s.deliveryTime, &d)
	}

	s.expectEOF()
	if s.err != nil {
		return v, b.toProtocolError(s.err, b.Count())
	}
	return v, nil
}

// toProtocolError converts a decoding error at the given record index to a Kafka error.
// MESSAGE_TOO_LARGE causes the producer to split the batch and retry.
func (b Batch) toProtocolError(err error, at int32) *protocol.Error {
	if errors.Is(err, ErrTooLarge) {
		return protocol.Errorf(kerr.MessageTooLarge, "%v", err)
	}
	return protocol.Errorf(kerr.InvalidRecord, "at record %d of %d: %v", at, b.Count(), err)
}

// addRecord checks record i against d and updates the result.
func (v *VerifyResult) addRecord(i int32, o RecordInfo, base int64, deliveryTime DeliveryTime, d *VerifyOptions) {
	at := saturatingAdd(base, o.Timestamp)
	fault := d.checkRecord(o, at, deliveryTime)
	if fault != 0 && len(v.Invalid) < maxInvalidRecords {
		v.Invalid = append(v.Invalid, InvalidRecord{Index: i, Reason: fault, Timestamp: at})
	}
	v.MaxTimestamp = max(v.MaxTimestamp, at)
}

// saturatingAdd returns base+delta, clamped to the int64 range.
func saturatingAdd(base, delta int64) int64 {
	at := base + delta
	switch {
	case delta > 0 && at < base:
		return math.MaxInt64
	case delta < 0 && at > base:
		return math.MinInt64
	}
	return at
}

func (v *VerifyOptions) checkRecord(o RecordInfo, at int64, deliveryTime DeliveryTime) RejectReason {
	switch {
	case v.RequireKey && o.Key == nil:
		return MissingKey
	case at != -1 && (at < v.MinTimestamp || at > v.MaxTimestamp):
		return InvalidTimestamp
	case v.Delays.isExceeded(at, deliveryTime):
		return DelayExceedsRetention
	}
	return 0
}
