package offsets

// What things take in memory beside their strings and bytes, about.
const (
	groupOverhead  = 1024
	offsetOverhead = 192
)

func offsetBytes(k offsetKey, o offset) int64 {
	return int64(len(k.topic)+len(o.metadata)) + offsetOverhead
}
