package offsets

import "strconv"

// Estimated memory overhead in bytes, excluding variable-length data.
const (
	groupOverhead         = 1024
	offsetOverhead        = 104 // a 65-byte map slot at the average load factor
	extrasOverhead        = 48
	pendingOffsetOverhead = 384
)

func offsetBytes(o committedOffset) int64 {
	bytes := int64(offsetOverhead)
	if o.hasExtras() {
		bytes += extrasOverhead + int64(len(o.metadata))
	}
	return bytes
}

// producerAccountKey returns the key under which a producer's state is charged. A group with the same ID
// would only share its owner.
func producerAccountKey(id int64) string { return "\x00" + strconv.FormatInt(id, 10) }
