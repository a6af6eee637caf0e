package records

import (
	"context"
	"strconv"
	"sync/atomic"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// batchBytes is how large a batch may be that records are put together to, for the one topic that
// is written to. A broker refuses larger ones, and with them records that would each have fitted.
type batchBytes struct{ most atomic.Int32 }

// usualBytes is what topics take that nobody has set anything for, which Kafka has for
// max.message.bytes.
const usualBytes = 1<<20 + 12

// of is what the topic takes as far as that is known. The client asks before the first record.
func (b *batchBytes) of(string) int32 {
	if most := b.most.Load(); most > 0 {
		return most
	}
	return usualBytes
}

// learn asks for the topic's setting. One that is not there yet, or that the client may not
// describe, is taken to be as usual.
func (b *batchBytes) learn(ctx context.Context, s *cli.Session, topic string) {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()
	all, err := s.Admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return
	}
	for _, of := range all {
		for _, c := range of.Configs {
			if n, err := strconv.ParseInt(c.MaybeValue(), 10, 32); c.Key == "max.message.bytes" && err == nil {
				b.most.Store(int32(min(max(n, 512), producedBytes))) // the client takes none below 512
			}
		}
	}
}
