package offsets

import "strconv"

// Estimated memory overhead in bytes, excluding variable-length data.
const (
	groupOverhead  = 1024
	offsetOverhead = 192
)

func offsetBytes(k offsetKey, o committedOffset) int64 {
	return int64(len(k.topic)+len(o.metadata)) + offsetOverhead
}

// producerAccountKey returns the key under which a producer's state is charged. A group with the same ID
// would only share its owner.
func producerAccountKey(id int64) string { return "\x00" + strconv.FormatInt(id, 10) }
