package coordination

import (
	"math"
	"unicode/utf16"
)

// PartitionOf returns the coordinator partition for key. Like Kafka, it uses Java's
// String.hashCode, made non-negative, modulo the partition count.
func PartitionOf(key string, partitions int) int32 {
	var h int32
	for _, unit := range utf16.Encode([]rune(key)) {
		h = 31*h + int32(unit)
	}
	return int32(int(h&math.MaxInt32) % partitions)
}
