package records

import (
	"strconv"
	"sync/atomic"
)

// batchLimit is the producer's maximum batch size for the target topic. The broker rejects a larger
// batch even if each of its records would fit.
type batchLimit struct{ maxBytes atomic.Int32 }

// defaultMaxMessageBytes is Kafka's default max.message.bytes.
const defaultMaxMessageBytes = 1<<20 + 12

// forTopic returns the loaded limit or the default. The client calls it before producing the first
// record.
func (b *batchLimit) forTopic(string) int32 {
	if limit := b.maxBytes.Load(); limit > 0 {
		return limit
	}
	return defaultMaxMessageBytes
}

// loadFromTopic applies the topic's max.message.bytes. The default remains if it is unknown.
func (b *batchLimit) loadFromTopic(t targetTopic) {
	if n, err := strconv.ParseInt(t.settings["max.message.bytes"], 10, 32); err == nil {
		b.maxBytes.Store(int32(min(max(n, 512), maxRecordBytes))) // The client's minimum is 512.
	}
}
