package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// generation contains all points with one sequence number. Any of them can be the parent of the
// next point, so they are retained or deleted together.
type generation []PointInfo

func generationsOf(points []PointInfo) (all []generation) {
	for i, p := range points {
		if i == 0 || p.Sequence != points[i-1].Sequence {
			all = append(all, nil)
		}
		all[len(all)-1] = append(all[len(all)-1], p)
	}
	return all
}

// Expire deletes the restore points from before cutoff (Unix milliseconds), followed by all
// unreferenced objects. It retains the two latest sequence numbers, any point from which the
// cluster is restoring a topic, and the last copy of each topic that a retained point lacks. image
// must be current. It returns the number of expired points.
func (w *Writer) Expire(ctx context.Context, image *metadata.Image, cutoff int64) (int, error) {
	points, err := w.List(ctx, image.BucketOwnerID())
	if err != nil || len(points) == 0 {
		return 0, err
	}

	all := generationsOf(points)
	expired := expiredByAge(all, cutoff)
	if err := w.retainLastCopies(ctx, all, expired); err != nil {
		return 0, err
	}

	inUse := pointsInUse(image)
	var deleted, retained []PointInfo
	for i, g := range all {
		isInUse := slices.ContainsFunc(g, func(p PointInfo) bool { return inUse[p.ID] != "" })
		if expired[i] && !isInUse {
			deleted = append(deleted, g...)
		} else {
			retained = append(retained, g...)
		}
	}

	// The points are deleted before their holds and objects, so that an interruption leaves no
	// point with missing records.
	if err := w.deletePoints(ctx, image, deleted); err != nil {
		return 0, err
	}
	if err := w.releaseHolds(ctx, image, retained, nil); err != nil {
		return len(deleted), err
	}

	gaps := gapsOf(retained)
	if last := gaps[len(gaps)-1]; last.upto == points[len(points)-1].Sequence {
		gaps = gaps[:len(gaps)-1] // A deposed leader could still add a root that becomes the next parent.
	}
	return len(deleted), w.sweepGaps(ctx, image, retained, gaps)
}

// pointsInUse returns the name of a topic that is being restored from each point, by point ID.
func pointsInUse(image *metadata.Image) map[string]string {
	topics := make(map[string]string)
	for name, id := range UnfinishedRestores(image) {
		topics[id] = max(topics[id], name)
	}
	return topics
}

// expiredByAge reports which generations are older than cutoff, except for the two latest. A point
// whose time exceeds that of the latest point came from a fast clock, and expires with its
// successor.
func expiredByAge(all []generation, cutoff int64) []bool {
	expired := make([]bool, len(all))
	latest := all[len(all)-1][0].Time

	successorIsOld := false
	for i, g := range slices.Backward(all) {
		old := !slices.ContainsFunc(g, func(p PointInfo) bool {
			fromFastClock := p.Time > latest
			return p.Time >= cutoff && (!fromFastClock || !successorIsOld)
		})
		expired[i] = old && i < len(all)-2
		successorIsOld = old
	}
	return expired
}

// retainLastCopies clears expired for the latest copy of each topic that the following retained
// point lacks, unless the latest point contains the topic. The copy therefore outlives all points
// that omit the topic, even if the operator then excludes or deletes it. Its whole point
// remains, and with it the daily hold on the tiered segments of all points of that day.
func (w *Writer) retainLastCopies(ctx context.Context, all []generation, expired []bool) error {
	needed := make(map[string]bool) // by topic ID
	for i, g := range slices.Backward(all) {
		var err error
		switch {
		case !expired[i] && i > 0 && expired[i-1]:
			var unknown bool
			unknown, err = w.addOmitted(ctx, g, all[len(all)-1], needed)
			if unknown {
				clear(expired[:i]) // Wait until the unreadable point has expired too.
				return nil
			}
		case expired[i] && len(needed) > 0:
			before := len(needed)
			err = removeContained(ctx, w, g, needed)
			expired[i] = len(needed) == before
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addOmitted adds the topics that both g and latest lack to needed. unknown is set if a partial
// point of g is unreadable.
func (w *Writer) addOmitted(
	ctx context.Context, g, latest generation, needed map[string]bool,
) (unknown bool, err error) {
	partial := slices.DeleteFunc(slices.Clone(g), func(p PointInfo) bool { return !p.Partial })
	err = w.forEachPoint(ctx, partial, func(p *Point, err error) (bool, error) {
		if err != nil {
			return false, err
		}
		for _, t := range p.Omitted {
			needed[t.ID] = true
		}
		return true, nil
	})
	if err != nil {
		return IsDataLoss(err), err
	}
	return false, removeContained(ctx, w, latest, needed)
}

// removeContained deletes the IDs of the topics that any readable point contains from topics.
func removeContained[V any](ctx context.Context, w *Writer, points []PointInfo, topics map[string]V) error {
	if len(topics) == 0 {
		return nil
	}
	return w.forEachPoint(ctx, points, func(p *Point, lost error) (bool, error) {
		if lost == nil {
			for _, t := range p.Topics {
				delete(topics, t.ID)
			}
		}
		return len(topics) > 0, nil
	})
}

// pointLoadConcurrency is low, because a point can be large.
const pointLoadConcurrency = 4

// forEachPoint calls visit for the points in order, until it returns false or an error. visit
// receives the error of a missing or corrupt point instead of the point.
func (w *Writer) forEachPoint(
	ctx context.Context, points []PointInfo, visit func(p *Point, lost error) (more bool, err error),
) error {
	for chunk := range slices.Chunk(points, pointLoadConcurrency) {
		loaded := make([]*Point, len(chunk))
		errs := make([]error, len(chunk))
		var loads []func()
		for i, info := range chunk {
			loads = append(loads, func() { loaded[i], errs[i] = w.Load(ctx, info) })
		}
		actors.RunConcurrently(w.Runtime, loads...)

		for i, err := range errs {
			if err != nil && !IsDataLoss(err) {
				return err
			}
			if more, err := visit(loaded[i], err); !more || err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *Writer) deletePoints(ctx context.Context, image *metadata.Image, points []PointInfo) error {
	var keys []string
	for _, p := range points {
		keys = append(keys, p.key())
	}
	return w.deleteObjects(ctx, image, keys)
}

// deleteObjects deletes keys that were listed after image was read. It first confirms that no other
// leader can have written them or created a point that needs them.
func (w *Writer) deleteObjects(ctx context.Context, image *metadata.Image, keys []string) error {
	if len(keys) == 0 {
		return nil
	}

	current, err := w.Source.CurrentImage()
	if err != nil {
		return err
	}
	if !slices.Equal(current.Bucket.Points, image.Bucket.Points) {
		return errors.New("another node created a restore point concurrently: retry")
	}

	return forEach(ctx, w.Runtime, maxConcurrency, keys, w.Bucket.Delete)
}

// gap is a range (after, upto] of sequence numbers of which only upto has points, its roots. Points
// inherit objects only from their parent, so an object with a number in the range is needed only if
// a root references it.
type gap struct{ after, upto uint64 }

func (g gap) contains(sequence uint64) bool { return g.after < sequence && sequence <= g.upto }

// gapsOf returns the gap before the first point, and before each point that has no predecessor.
func gapsOf(points []PointInfo) (gaps []gap) {
	var previous uint64
	for i, p := range points {
		if i == 0 || p.Sequence > previous+1 {
			gaps = append(gaps, gap{after: previous, upto: p.Sequence})
		}
		previous = p.Sequence
	}
	return gaps
}

// sweepGaps sweeps the gaps that have changed since the last call. A lost object affects only its
// own gap or partition.
func (w *Writer) sweepGaps(ctx context.Context, image *metadata.Image, points []PointInfo, gaps []gap) (lost error) {
	clean := make(map[gap]bool)
	defer func() { w.clean = clean }()

	for _, g := range gaps {
		var err error
		if !w.clean[g] {
			roots := slices.DeleteFunc(slices.Clone(points), func(p PointInfo) bool { return p.Sequence != g.upto })
			err = w.sweep(ctx, image, g, roots)
		}
		if err != nil && !IsDataLoss(err) {
			return err
		}
		clean[g] = err == nil
		lost = cmp.Or(lost, err)
	}
	return lost
}

// sweepResult describes the roots of a completed sweep, so that the next sweep need not read the
// manifest pages of idle partitions.
type sweepResult struct {
	gap
	digests map[string][sha256.Size]byte // by partition directory
}

func newSweepResult(g gap, logs map[string][]Partition) sweepResult {
	r := sweepResult{gap: g, digests: make(map[string][sha256.Size]byte, len(logs))}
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
	return known && r.contains(sequence) && digest == next.digests[dir]
}

// sweep deletes the objects of a gap that no root references. It skips a partition with a lost
// manifest page, and requests a new upload for it.
func (w *Writer) sweep(ctx context.Context, image *metadata.Image, g gap, roots []PointInfo) error {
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

	result := newSweepResult(g, logs)
	var (
		currentDir string
		live       map[string]bool // nil if a page is lost
		garbage    []string
		err, lost  error
	)
	flush := func() error {
		defer func() { garbage = garbage[:0] }()
		return w.deleteObjects(ctx, image, garbage)
	}

	listErr := w.Bucket.List(ctx, dataDir(image.BucketOwnerID()), func(o objstore.Object) bool {
		dir, sequence, ok := parseDataKey(o.Key)
		if !ok || !g.contains(sequence) || w.swept.retained(dir, sequence, result) {
			return true
		}

		if dir != currentDir {
			currentDir = dir
			if live, err = w.referencedKeys(ctx, logs[dir]); IsDataLoss(err) {
				lost = err
				err = w.repairIfInherited(ctx, roots[0], dir)
			}
		}

		if live != nil && !live[o.Key] {
			garbage = append(garbage, o.Key)
			if len(garbage) == deleteBatchSize {
				err = flush()
			}
		}
		return err == nil
	})

	err = cmp.Or(err, listErr, flush(), lost)
	if err == nil {
		w.swept = result
	}
	return err
}

// repairIfInherited requests a new upload of a partition if its latest copy has a lost page too.
func (w *Writer) repairIfInherited(ctx context.Context, root PointInfo, dir string) error {
	_, err := w.referencedKeys(ctx, []Partition{w.uploaded[dir]})
	if IsDataLoss(err) {
		return w.requestRepair(ctx, root, dir)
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
	visit := func(segment remotelog.Ref) bool {
		keys[segment.Key] = true
		return true
	}

	for _, log := range logs {
		err := log.Segments.Walk(log.copyStart(), load, visit)
		if err != nil {
			return nil, err
		}
	}
	return keys, nil
}
