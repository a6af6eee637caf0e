package offsets

// Estimated memory overhead in bytes, excluding variable-length data.
const (
	groupOverhead  = 1024
	offsetOverhead = 192
)

func offsetBytes(k offsetKey, o committedOffset) int64 {
	return int64(len(k.topic)+len(o.metadata)) + offsetOverhead
}
