package records

import (
	"context"
	"strconv"
	"sync/atomic"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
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

// loadFromTopic reads the topic's max.message.bytes. The default remains if the topic does not
// exist or cannot be described.
func (b *batchLimit) loadFromTopic(ctx context.Context, s *cli.Session, topic string) {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()
	all, err := s.Admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return
	}
	for _, resource := range all {
		for _, c := range resource.Configs {
			if n, err := strconv.ParseInt(c.MaybeValue(), 10, 32); c.Key == "max.message.bytes" && err == nil {
				b.maxBytes.Store(int32(min(max(n, 512), maxRecordBytes))) // The client's minimum is 512.
			}
		}
	}
}
