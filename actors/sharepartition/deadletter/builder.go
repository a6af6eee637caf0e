package deadletter

import (
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// Kafka's dead-letter headers. All values are text.
const (
	reservedHeaderPrefix = "__dlq.errors."
	HeaderGroup          = reservedHeaderPrefix + "group"
	HeaderTopic          = reservedHeaderPrefix + "topic"
	HeaderPartition      = reservedHeaderPrefix + "partition"
	HeaderOffset         = reservedHeaderPrefix + "offset"
	HeaderCount          = reservedHeaderPrefix + "delivery.count"
	HeaderMessage        = reservedHeaderPrefix + "message"
)

// headerHops counts how often a record was forwarded from one dead-letter topic to another. Without
// the maxHops limit, a cycle of dead-letter topics could multiply a record indefinitely.
const (
	headerHops = reservedHeaderPrefix + "times"
	maxHops    = 10
)

// hopCount returns r's headerHops value, clamped to [0, maxHops].
func hopCount(r batch.Record) int {
	for _, h := range r.Headers {
		if h.Key == headerHops {
			n, _ := strconv.Atoi(string(h.Value))
			return min(max(n, 0), maxHops)
		}
	}
	return 0
}

// Kafka's values for HeaderMessage.
const (
	causeRejected      = "Offset rejected by client."
	causeDeliveryLimit = "Offset delivery count exceeded the threshold."
)

// tooLargeNotice follows the cause if the original record is too large to copy.
const tooLargeNotice = " The record is too large to copy."

// batchBuilder accumulates dead-letter records up to a size limit.
type batchBuilder struct {
	group, topic string
	partition    int32
	now          int64 // ms since the epoch
	// targetBytes is the normal batch size limit. A single record may exceed it, up to maxBytes.
	targetBytes, maxBytes int
	copyRecords           bool // copy the source key, value and headers
	countHops             bool // the source is itself a dead-letter topic

	records []batch.Record
	bytes   int
}

// add appends the dead-letter record for offset. It returns false if the batch is full or the
// record exceeds maxHops. The first record always fits.
func (b *batchBuilder) add(l sharedelivery.DeadLetter, offset int64, original sourceRecord) bool {
	headers := b.headers(l, offset)
	if b.countHops {
		hops := hopCount(original.Record) + 1
		if hops > maxHops {
			return false
		}
		headers = append(headers, batch.Header{Key: headerHops, Value: strconv.AppendInt(nil, int64(hops), 10)})
	}

	if !b.copyRecords {
		original = sourceRecord{}
	}
	r := batch.Record{
		Timestamp: b.now,
		Key:       original.Key,
		Value:     original.Value,
		Headers:   slices.Concat(headers, withoutReservedHeaders(original.Headers)),
	}
	if b.copyRecords && (original.isTooLarge || !b.fitsAlone(r)) {
		r = b.withoutCopy(headers)
	}

	size := maxEncodedSize(r)
	if len(b.records) > 0 && batch.HeaderBytes+b.bytes+size > b.targetBytes {
		return false
	}
	b.records = append(b.records, r)
	b.bytes += size
	return true
}

func (b *batchBuilder) fitsAlone(r batch.Record) bool {
	return batch.HeaderBytes+maxEncodedSize(r) <= b.maxBytes
}

// withoutCopy returns the dead letter of a record that is too large to copy. It states that, unless
// the notice itself would exceed the topic's limit.
func (b *batchBuilder) withoutCopy(headers []batch.Header) batch.Record {
	r := batch.Record{Timestamp: b.now, Headers: slices.Clone(headers)}
	message := &r.Headers[slices.IndexFunc(headers, func(h batch.Header) bool { return h.Key == HeaderMessage })]
	message.Value = slices.Concat(message.Value, []byte(tooLargeNotice))
	if !b.fitsAlone(r) {
		r.Headers = headers
	}
	return r
}

func (b *batchBuilder) headers(l sharedelivery.DeadLetter, offset int64) []batch.Header {
	cause := causeDeliveryLimit
	if l.Rejected {
		cause = causeRejected
	}
	return []batch.Header{
		{Key: HeaderTopic, Value: []byte(b.topic)},
		{Key: HeaderPartition, Value: strconv.AppendInt(nil, int64(b.partition), 10)},
		{Key: HeaderOffset, Value: strconv.AppendInt(nil, offset, 10)},
		{Key: HeaderGroup, Value: []byte(b.group)},
		{Key: HeaderCount, Value: strconv.AppendInt(nil, int64(l.Count), 10)},
		{Key: HeaderMessage, Value: []byte(cause)},
	}
}

// minLetterBytes returns the size of a batch with the group's smallest possible dead letter.
func minLetterBytes(group string) int {
	b := batchBuilder{group: group, topic: "t"}
	headers := b.headers(sharedelivery.DeadLetter{Rejected: true}, 0)
	return len(batch.Build([]batch.Record{{Headers: headers}}))
}

// sufficientLetterBytes returns a batch size that fits any dead letter of the group without a copy.
func sufficientLetterBytes(group string) int {
	// This covers a topic name of 249 bytes, the longest numbers and cause, and headerHops.
	const maxGrowth = 400
	return minLetterBytes(group) + maxGrowth
}

// withoutReservedHeaders removes dead-letter headers, so that a producer cannot forge a record's
// origin.
func withoutReservedHeaders(all []batch.Header) []batch.Header {
	return slices.DeleteFunc(slices.Clone(all), func(h batch.Header) bool {
		return strings.HasPrefix(h.Key, reservedHeaderPrefix)
	})
}

// maxHeaderOverhead bounds the encoded bytes of a header, excluding its key and value.
const maxHeaderOverhead = 10

// maxEncodedSize returns an upper bound on r's size in a batch.
func maxEncodedSize(r batch.Record) int {
	n := 32 + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += maxHeaderOverhead + len(h.Key) + len(h.Value)
	}
	return n
}

// fill adds records for r until the batch is full and returns the exclusive end offset. It adds
// nothing if the first record exceeds maxHops.
func (b *batchBuilder) fill(r Request) (upto int64, err error) {
	upto = r.Ranges[len(r.Ranges)-1].Last + 1
	var original map[int64]sourceRecord
	if b.copyRecords || b.countHops {
		if original, upto, err = readOriginals(r, b.targetBytes, b.maxBytes); err != nil {
			return 0, err
		}
	}

	for _, l := range r.Ranges {
		for offset := l.First; offset <= min(l.Last, upto-1); offset++ {
			if !b.add(l, offset, original[offset]) {
				return offset, nil
			}
		}
	}
	return upto, nil
}
