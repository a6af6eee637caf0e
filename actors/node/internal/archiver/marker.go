package archiver

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Bucket returns the node's bucket for uploads. Its Put fails unless the bucket contains the
// cluster's marker object, which detects a missing mount or a wrong URL (ADR 93). The node must
// have an object store.
func (a *Archiver) Bucket() objstore.Bucket { return markedBucket{a.node.Bucket, a} }

type markedBucket struct {
	objstore.Bucket
	archiver *Archiver
}

// Put checks the marker after every write. Until the marker is found, it also checks before the
// write, so that retries do not fill the wrong bucket.
func (b markedBucket) Put(ctx context.Context, key string, data []byte) error {
	if !b.archiver.markerFound.Load() {
		if err := b.archiver.requireMarker(ctx); err != nil {
			return err
		}
	}
	if err := b.Bucket.Put(ctx, key, data); err != nil {
		return err
	}
	return b.archiver.requireMarker(ctx)
}

func (a *Archiver) requireMarker(ctx context.Context) error {
	image := a.node.Image()
	key := image.ClusterID + "/marker"
	if !image.Bucket.Marked {
		if err := a.createMarker(ctx, key); err != nil {
			return err
		}
	}
	_, err := a.node.Bucket.Get(ctx, key, 0, -1)
	if err == nil {
		a.markerFound.Store(true)
	} else if errors.Is(err, objstore.ErrNotFound) {
		a.markerFound.Store(false)
		return fmt.Errorf("node %d does not use the cluster's original bucket: %w; check object.store.url and its "+
			"mount, or create that object if the original bucket is permanently lost", a.node.ID, err)
	}
	return err
}

// createMarker marks the bucket that a majority of the nodes use, unless a bucket is already
// marked. Concurrent calls write the same content.
func (a *Archiver) createMarker(ctx context.Context, key string) error {
	if err := a.SyncMetadata(); err != nil || a.node.Image().Bucket.Marked {
		return err
	}
	if err := a.requireSharedBucket(metadata.MetaRaftGroup); err != nil {
		return err
	}
	if err := a.node.Bucket.Put(ctx, key, []byte("Troupe uploads only while this object exists.\n")); err != nil {
		return err
	}
	ctx, cancel := a.node.Timeout(ctx, replicaTimeout)
	defer cancel()
	return a.Submit(ctx, metadata.Command{UpdateBucket: &metadata.UpdateBucket{Marked: true}})
}
