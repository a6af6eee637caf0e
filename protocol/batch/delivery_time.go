package batch

import "strconv"

// DeliveryTimeHeader is the record header that sets the earliest delivery time for share groups, in
// decimal Unix milliseconds. Other consumers receive the record immediately.
const DeliveryTimeHeader = "troupe.delivery.time.ms"

// ParseDeliveryTime parses a DeliveryTimeHeader value. It returns 0 if the value is malformed or
// negative.
func ParseDeliveryTime(value []byte) int64 {
	ms, _ := strconv.ParseInt(string(value), 10, 64)
	return max(ms, 0)
}

// DelayLimit rejects the records that retention could delete before their delivery time. The zero
// value accepts all records.
type DelayLimit struct {
	Enabled     bool
	Now         int64 // Unix milliseconds
	RetentionMS int64
	AppendTime  bool // the broker replaces the timestamps with Now
}

// isExceeded reports whether a record expires before it is due. A record that is already due is not
// delayed, whatever its age.
func (l *DelayLimit) isExceeded(timestamp, deliveryTime int64) bool {
	if !l.Enabled || deliveryTime <= l.Now {
		return false
	}

	if l.AppendTime || timestamp < 0 {
		timestamp = l.Now
	}
	return deliveryTime-timestamp > l.RetentionMS
}
