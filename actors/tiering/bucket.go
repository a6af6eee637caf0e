package tiering

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/storage/objstore"
)

const (
	opPut = iota
	opGet
	opList
	opDelete
)

var operationNames = [...]string{opPut: "put", opGet: "get", opList: "list", opDelete: "delete"}

// RequestStats contains the totals of one bucket operation since the node started.
type RequestStats struct {
	Operation               string
	Requests, Errors, Bytes int64
}

// MeteredBucket is an objstore.Bucket that applies a deadline to each request and counts the
// requests.
type MeteredBucket struct {
	inner   objstore.Bucket
	runtime actors.Runtime
	timeout time.Duration
	totals  [len(operationNames)]struct{ requests, errors, bytes atomic.Int64 }
}

// NewMeteredBucket wraps b.
func NewMeteredBucket(b objstore.Bucket, r actors.Runtime, timeout time.Duration) *MeteredBucket {
	return &MeteredBucket{inner: b, runtime: r, timeout: timeout}
}

// Stats returns the totals by operation. b may be nil.
func (b *MeteredBucket) Stats() (all []RequestStats) {
	if b == nil {
		b = &MeteredBucket{}
	}

	for op, name := range operationNames {
		t := &b.totals[op]
		all = append(all, RequestStats{
			Operation: name, Requests: t.requests.Load(), Errors: t.errors.Load(), Bytes: t.bytes.Load(),
		})
	}
	return all
}

// count records a request and returns err. A missing object is a valid response.
func (b *MeteredBucket) count(op, bytes int, err error) error {
	t := &b.totals[op]
	t.requests.Add(1)
	if err == nil {
		t.bytes.Add(int64(bytes))
	} else if !errors.Is(err, objstore.ErrNotFound) {
		t.errors.Add(1)
	}
	return err
}

// Put implements objstore.Bucket.
func (b *MeteredBucket) Put(ctx context.Context, key string, data []byte) error {
	ctx, cancel := b.runtime.Timeout(ctx, b.timeout)
	defer cancel()
	return b.count(opPut, len(data), b.inner.Put(ctx, key, data))
}

// Get implements objstore.Bucket.
func (b *MeteredBucket) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	ctx, cancel := b.runtime.Timeout(ctx, b.timeout)
	defer cancel()
	data, err := b.inner.Get(ctx, key, offset, length)
	return data, b.count(opGet, len(data), err)
}

// List implements objstore.Bucket. A listing can have any length, so the deadline applies to each
// object.
func (b *MeteredBucket) List(ctx context.Context, prefix string, visit func(objstore.Object) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	timer := b.runtime.After(b.timeout, cancel)
	err := b.inner.List(ctx, prefix, func(o objstore.Object) bool {
		timer.Stop()
		more := visit(o)
		timer = b.runtime.After(b.timeout, cancel)
		return more
	})

	// A timer that has fired canceled the context, so report the timeout instead of the
	// cancellation.
	if !timer.Stop() && err != nil {
		err = objstore.WrapError("list", prefix, context.DeadlineExceeded)
	}
	return b.count(opList, 0, err)
}

// ListDirs implements objstore.Bucket.
func (b *MeteredBucket) ListDirs(ctx context.Context, prefix string) ([]string, error) {
	ctx, cancel := b.runtime.Timeout(ctx, b.timeout)
	defer cancel()
	dirs, err := b.inner.ListDirs(ctx, prefix)
	return dirs, b.count(opList, 0, err)
}

// Delete implements objstore.Bucket.
func (b *MeteredBucket) Delete(ctx context.Context, key string) error {
	ctx, cancel := b.runtime.Timeout(ctx, b.timeout)
	defer cancel()
	return b.count(opDelete, 0, b.inner.Delete(ctx, key))
}

// Close implements objstore.Bucket.
func (b *MeteredBucket) Close() error { return b.inner.Close() }
