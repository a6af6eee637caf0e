package offsite

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/storage/objstore"
)

// gatedBucket blocks the reads of segments until gatedReads of them are in flight.
type gatedBucket struct {
	objstore.Bucket
	mu      sync.Mutex
	waiting int
	open    chan struct{}
}

const gatedReads = 3

func (b *gatedBucket) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if strings.HasSuffix(key, ".seg") {
		b.mu.Lock()
		if b.waiting++; b.waiting == gatedReads {
			close(b.open)
		}
		b.mu.Unlock()
		select {
		case <-b.open:
		case <-ctx.Done():
			b.mu.Lock()
			defer b.mu.Unlock()
			b.waiting--
			return nil, ctx.Err()
		}
	}
	return b.Bucket.Get(ctx, key, offset, length)
}

func init() {
	objstore.Register("gated", func(context.Context, *url.URL) (objstore.Bucket, error) {
		return &gatedBucket{Bucket: objstore.NewMemory(), open: make(chan struct{})}, nil
	})
}

func TestTieringTimestampLookupsReadPartitionsConcurrently(t *testing.T) {
	f := startTieredCluster(t, "gated://bucket", 1)
	_, err := f.admin.CreateTopic(t.Context(), gatedReads, 1,
		parseSettings("remote.storage.enable=true local.retention.ms=1"), "wide")
	must(t, err)
	producer := f.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range gatedReads {
		r := &kgo.Record{Topic: "wide", Partition: int32(i), Timestamp: f.timeOf(i)}
		must(t, producer.ProduceSync(t.Context(), r).FirstErr())
	}
	f.eventually("all records are remote", func(ctx context.Context) error {
		starts, err := f.admin.ListLocalLogStartOffsets(ctx, "wide")
		starts.Each(func(o kadm.ListedOffset) {
			if o.Offset != 1 {
				err = fmt.Errorf("local start: %+v", o)
			}
		})
		return err
	})
	found, err := f.admin.ListOffsetsAfterMilli(t.Context(), 1, "wide")
	must(t, err)
	for i := range gatedReads {
		if o, _ := found.Lookup("wide", int32(i)); o.Err != nil || o.Timestamp != f.timeOf(i).UnixMilli() {
			t.Errorf("partition %d: %+v", i, o)
		}
	}
}
