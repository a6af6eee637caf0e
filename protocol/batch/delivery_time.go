package batch

import "strconv"

// DeliveryTimeHeader is the record header that sets the earliest delivery time for share groups, in
// decimal Unix milliseconds. Other consumers receive the record immediately.
const DeliveryTimeHeader = "troupe.delivery.time.ms"

// DeliveryTime is a record's delivery time in Unix milliseconds, or 0 if it has none.
type DeliveryTime int64

// AddHeader applies the value of a record's next DeliveryTimeHeader. The first positive number
// counts, and all other values are ignored.
func (t *DeliveryTime) AddHeader(value []byte) {
	if *t == 0 && len(value) <= maxHeaderValueBytes {
		ms, _ := strconv.ParseInt(string(value), 10, 64)
		*t = DeliveryTime(max(ms, 0))
	}
}

// RequiredRetention returns the retention.ms that retains a record until it is due. A record that
// is already due requires none, whatever its age. All times are in Unix milliseconds, and a
// negative timestamp means none.
func (t DeliveryTime) RequiredRetention(timestamp, now int64) int64 {
	if int64(t) <= now {
		return 0
	}

	if timestamp < 0 {
		timestamp = now
	}
	return int64(t) - timestamp
}

// EachDeliveryTime calls f, in offset order, for each record with a delivery time, until f returns
// false. Records are streamed, so memory use is bounded.
func (b Batch) EachDeliveryTime(f func(offset int64, at DeliveryTime) (more bool)) error {
	s := b.newScanner(MaxDecompressed)
	defer s.close()

	previous := int64(-1)
	for range b.Count() {
		s.deliveryTime = 0
		delta := s.readRecordInfo().Offset
		if delta <= previous || delta > int64(b.LastOffsetDelta()) { // Imported batches are not verified.
			s.fail("offset delta %d is out of order", delta)
		}
		if s.err != nil {
			return s.err
		}

		previous = delta
		if s.deliveryTime > 0 && !f(b.BaseOffset()+delta, s.deliveryTime) {
			return nil
		}
	}
	return s.err
}

// DelayLimit rejects the records that retention could delete before their delivery time. The zero
// value accepts all records.
type DelayLimit struct {
	Enabled     bool
	Now         int64 // Unix milliseconds
	RetentionMS int64
	AppendTime  bool // the broker replaces the timestamps with Now
}

// isExceeded reports whether a record expires before it is due.
func (l *DelayLimit) isExceeded(timestamp int64, due DeliveryTime) bool {
	if !l.Enabled || due == 0 {
		return false
	}

	if l.AppendTime {
		timestamp = l.Now
	}
	return due.RequiredRetention(timestamp, l.Now) > l.RetentionMS
}
