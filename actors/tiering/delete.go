package tiering

import (
	"cmp"
	"context"
	"errors"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// deleteBatchSize is the number of objects that are deleted concurrently. It is small enough that
// all requests of a batch start directly after the verification of the ownership.
const deleteBatchSize = 32

var errDiverged = errors.New("no object is deleted while the histories of the members have diverged, because the " +
	"other side may need it: see troupe cluster status")

// BatchDeleter is a bucket that can delete several objects at the cost of about one.
type BatchDeleter interface {
	objstore.Bucket
	// DeleteBatch deletes at most deleteBatchSize objects in any order. After an error, some of them
	// may remain.
	DeleteBatch(ctx context.Context, keys []string) error
}

// DeleteBatch verifies the ownership once, and then deletes the objects concurrently.
func (o *Owner) DeleteBatch(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}

	if err := o.requireOwned(ctx, keys...); err != nil {
		return err
	}
	return o.deleteUnverified(ctx, keys)
}

// deleteUnverified deletes the objects concurrently, regardless of their owner.
func (o *Owner) deleteUnverified(ctx context.Context, keys []string) error {
	if o.cluster.HasDiverged() {
		return errDiverged
	}

	errs := make([]error, len(keys))
	actors.RunInBatches(o.cluster, len(keys), deleteBatchSize, func(i int) { errs[i] = o.Bucket.Delete(ctx, keys[i]) })
	return cmp.Or(errs...)
}
