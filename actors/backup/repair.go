package backup

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/storage/objstore"
)

// repairDir returns the key prefix of the requests to upload a partition again. They are stored in
// the bucket, because any node of any cluster can verify a point.
func repairDir(clusterID string) string { return clusterID + "/backup/repair/" }

// requestRepair prevents the next point from reusing the segments in the partition directory dir.
func (r Repository) requestRepair(ctx context.Context, p PointInfo, dir string) error {
	key := repairDir(p.ClusterID) + strings.TrimPrefix(dir, dataDir(p.ClusterID)) + p.ID
	return r.Bucket.Put(ctx, key, []byte("verification failed\n"))
}

// startRepairs applies each request once, so that a retry can reuse the new uploads.
func (w *Writer) startRepairs(ctx context.Context, clusterID string) error {
	return w.Bucket.List(ctx, repairDir(clusterID), func(o objstore.Object) bool {
		if !w.repairs[o.Key] {
			dir, _ := path.Split(strings.TrimPrefix(o.Key, repairDir(clusterID)))
			delete(w.uploaded, dataDir(clusterID)+dir)
			w.repairs[o.Key] = true
		}
		return true
	})
}

// finishRepairs deletes the applied requests. The next backup repeats a failed deletion.
func (w *Writer) finishRepairs(ctx context.Context) {
	for _, key := range slices.Sorted(maps.Keys(w.repairs)) {
		if w.Bucket.Delete(ctx, key) != nil {
			return
		}
		delete(w.repairs, key)
	}
}
