package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Expire deletes the restore points from before cutoff (Unix milliseconds), followed by all
// unreferenced objects. It retains the two latest sequence numbers, and any point from which the
// cluster is restoring a topic. image must be current. It returns the number of expired points.
func (w *Writer) Expire(ctx context.Context, image *metadata.Image, cutoff int64) (int, error) {
	points, err := w.List(ctx, image.BucketOwnerID())
	if err != nil || len(points) == 0 {
		return 0, err
	}
	inUse := make(map[string]bool)
	for _, id := range UnfinishedRestores(image) {
		inUse[id] = true
	}
	oldest := points[slices.IndexFunc(points, func(p PointInfo) bool {
		return p.Time >= cutoff || inUse[p.ID] || p.Sequence+1 >= points[len(points)-1].Sequence
	})].Sequence
	expired := slices.IndexFunc(points, func(p PointInfo) bool { return p.Sequence == oldest })
	for i, p := range points[:expired] {
		if err := w.Bucket.Delete(ctx, p.key()); err != nil {
			return i, err
		}
	}
	if err := w.releaseHolds(ctx, points[expired:]); err != nil {
		return expired, err
	}
	roots := slices.DeleteFunc(points, func(p PointInfo) bool { return p.Sequence != oldest })
	if len(roots) == len(points)-expired {
		return expired, nil // A deposed leader could still add a root that becomes the next parent.
	}
	return expired, w.sweep(ctx, roots)
}

// sweepResult describes the roots of a completed sweep, so that the next sweep need not read the
// manifest pages of idle partitions.
type sweepResult struct {
	sequence uint64
	digests  map[string][sha256.Size]byte // by partition directory
}

func newSweepResult(sequence uint64, logs map[string][]Partition) sweepResult {
	r := sweepResult{sequence, make(map[string][sha256.Size]byte, len(logs))}
	for dir, versions := range logs {
		var b []byte
		for _, log := range versions {
			b = log.Segments.AppendTo(binary.AppendVarint(b, log.copyStart()))
		}
		r.digests[dir] = sha256.Sum256(b)
	}
	return r
}

// retained reports whether this sweep already examined an object, using the same references as the
// next sweep.
func (r sweepResult) retained(dir string, sequence uint64, next sweepResult) bool {
	digest, known := r.digests[dir]
	return known && sequence <= r.sequence && digest == next.digests[dir]
}

// sweep deletes the objects that were uploaded for the roots or their predecessors, unless a root
// references them. The roots are all points with the lowest retained sequence number. Later points
// inherit older objects only from a root, so they need not be read.
func (w *Writer) sweep(ctx context.Context, roots []PointInfo) error {
	logs := make(map[string][]Partition)
	for _, info := range roots {
		p, err := w.Load(ctx, info)
		if err != nil {
			return err
		}
		for dir, log := range p.partitionsByDir() {
			logs[dir] = append(logs[dir], log)
		}
	}
	result := newSweepResult(roots[0].Sequence, logs)
	var (
		currentDir string
		live       map[string]bool
		garbage    []string
		err        error
	)
	flush := func() error {
		defer func() { garbage = garbage[:0] }()
		return forEach(ctx, w.Runtime, maxConcurrency, garbage, w.Bucket.Delete)
	}
	listErr := w.Bucket.List(ctx, dataDir(roots[0].ClusterID), func(o objstore.Object) bool {
		dir, sequence, ok := parseDataKey(o.Key)
		if !ok || sequence > result.sequence || w.swept.retained(dir, sequence, result) {
			return true
		}
		if dir != currentDir {
			currentDir = dir
			live, err = w.referencedKeys(ctx, logs[dir])
		}
		if err == nil && !live[o.Key] {
			if garbage = append(garbage, o.Key); len(garbage) == deleteBatchSize {
				err = flush()
			}
		}
		return err == nil
	})
	if err = cmp.Or(err, listErr, flush()); err == nil {
		w.swept = result
	}
	return err
}

const deleteBatchSize = 256

// referencedKeys returns the keys of the backup segments and manifest pages that the logs need.
func (r Repository) referencedKeys(ctx context.Context, logs []Partition) (map[string]bool, error) {
	keys := make(map[string]bool)
	load := func(page remotelog.Ref) (remotelog.Manifest, error) {
		keys[page.Key] = true
		return r.loadPage(ctx, page)
	}
	for _, log := range logs {
		err := log.Segments.Walk(log.copyStart(), load, func(s remotelog.Ref) bool { keys[s.Key] = true; return true })
		if err != nil {
			return nil, err
		}
	}
	return keys, nil
}
