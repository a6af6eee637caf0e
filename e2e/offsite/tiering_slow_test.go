package offsite

import (
	"context"
	"net/url"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// endlessBucket makes progress on the upload of a segment until the upload is canceled.
type endlessBucket struct {
	objstore.Bucket
	started, canceled context.CancelFunc
}

func (b endlessBucket) Put(ctx context.Context, key string, data []byte) error {
	if _, isSegment := remotelog.ParseName(key); !isSegment {
		return b.Bucket.Put(ctx, key, data)
	}

	b.started()
	for (actors.Goroutines{}).Wait(10*time.Millisecond, ctx.Done()) < 0 {
		objstore.ReportProgress(ctx, 1<<20)
	}
	b.canceled()
	return ctx.Err()
}

// endlessBuckets passes a bucket from the test to the opener, which must be registered earlier.
var endlessBuckets = make(chan endlessBucket, 1)

func init() {
	objstore.Register("endless", func(context.Context, *url.URL) (objstore.Bucket, error) {
		b := <-endlessBuckets
		endlessBuckets <- b
		return b, nil
	})
}

// An upload that outlasts the sweep of its topic would leave its object in the bucket.
func TestTieringCancelsSlowUploadOfDeletedTopic(t *testing.T) {
	started, onStart := context.WithCancel(context.Background())
	canceled, onCancel := context.WithCancel(context.Background())
	endlessBuckets <- endlessBucket{Bucket: objstore.NewMemory(), started: onStart, canceled: onCancel}
	defer func() { <-endlessBuckets }()

	f := startTieredCluster(t, "endless://bucket", 1)
	f.produce(f.client, 1)
	polltest.Until(t, "the upload starts", func() bool { return started.Err() != nil })

	_, err := f.admin.DeleteTopic(t.Context(), tieredTopic)
	must(t, err)

	polltest.Until(t, "the upload is canceled", func() bool { return canceled.Err() != nil })
}
