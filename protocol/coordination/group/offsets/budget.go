package offsets

import "strconv"

// Estimated memory overhead in bytes, excluding variable-length data.
const (
	groupOverhead         = 1024
	offsetOverhead        = 104 // a 65-byte map slot at the average load factor
	extrasOverhead        = 32
	pendingOffsetOverhead = 384
)

func offsetBytes(o committedOffset) int64 {
	if o.hasExtras() {
		return offsetOverhead + extrasOverhead + int64(len(o.metadata))
	}
	return offsetOverhead
}

// producerAccountKey returns the key under which a producer's state is charged. A group with the same ID
// would only share its owner.
func producerAccountKey(id int64) string { return "\x00" + strconv.FormatInt(id, 10) }
