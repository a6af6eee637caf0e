package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Hold names are never reused, because a request that timed out can still take effect.
const (
	cutHoldPrefix = "backup-cut-" // followed by the point ID
	dayHoldPrefix = "backup-day-" // followed by the UTC date and the point ID
)

// dailyHold protects the tiered segments of all points that a Writer created on one day. A hold per
// point would force every garbage collector to read thousands of objects.
type dailyHold struct {
	name     string
	byPrefix map[string]tiering.Hold
	ends     map[string]int64 // held end offset by backup partition directory
}

func newDailyHold(name string) dailyHold {
	return dailyHold{name: name, byPrefix: make(map[string]tiering.Hold), ends: make(map[string]int64)}
}

// lacks reports whether the hold must be extended for a partition.
func (d dailyHold) lacks(dir string, log Partition) bool {
	return len(log.Tiered) > 0 && log.Tiered.End() != d.ends[dir]
}

// extend adds a partition's tiered segments. mu guards d.
func (d dailyHold) extend(ctx context.Context, b objstore.Bucket, mu *sync.Mutex, dir string, log Partition) error {
	holds, err := tiering.HoldsFor(ctx, b, log.Tiered, log.Start)
	if err != nil {
		return err
	}

	mu.Lock()
	defer mu.Unlock()
	d.ends[dir] = log.Tiered.End()
	for _, h := range holds {
		if known, ok := d.byPrefix[h.Prefix]; ok {
			h.From, h.To = min(h.From, known.From), max(h.To, known.To)
		}
		d.byPrefix[h.Prefix] = h
	}
	return nil
}

func (d dailyHold) put(ctx context.Context, b objstore.Bucket, clusterID string) error {
	holds := slices.SortedFunc(maps.Values(d.byPrefix), func(a, b tiering.Hold) int {
		return cmp.Compare(a.Prefix, b.Prefix)
	})
	return tiering.PutHold(ctx, b, clusterID, d.name, holds)
}

// dayHoldName returns the prefix of the names of one day's holds.
func dayHoldName(ms int64) string { return dayHoldPrefix + time.UnixMilli(ms).UTC().Format("20060102") }

// suspendTieredDeletion suspends the cluster's deletion of tiered segments while capture runs. It
// does not call capture if the bucket is not writable.
func (w *Writer) suspendTieredDeletion(ctx context.Context, attempt PointInfo, capture func() error) error {
	name := cutHoldPrefix + attempt.ID
	err := tiering.PutHold(ctx, w.Bucket, attempt.ClusterID, name,
		[]tiering.Hold{{Prefix: remotelog.ClusterDir(attempt.ClusterID), To: math.MaxInt64}})
	if err == nil {
		err = capture()
	}

	// This includes the holds of interrupted attempts, but not those of a newer leader.
	return cmp.Or(err, w.deleteHolds(ctx, attempt.ClusterID, func(other string) bool {
		return strings.HasPrefix(other, cutHoldPrefix) && other <= name
	}))
}

// extendDailyHold holds the tiered segments of p. A topic whose manifest is unreadable fails.
func (w *Writer) extendDailyHold(ctx context.Context, p *Point, c *cut, uploads []*upload) error {
	day := dayHoldName(p.Time)
	if !strings.HasPrefix(w.holds.name, day) {
		w.holds = newDailyHold("")
	}

	uploads = slices.DeleteFunc(slices.Clone(uploads), func(u *upload) bool {
		return c.errorOf(u.topic) != nil || !w.holds.lacks(u.dir, *u.Partition)
	})
	previous := w.holds
	next := dailyHold{name: day + "-" + p.ID, byPrefix: maps.Clone(previous.byPrefix), ends: maps.Clone(previous.ends)}

	var mu sync.Mutex
	err := w.forEachUpload(ctx, c, uploads, func(ctx context.Context, u *upload) error {
		return next.extend(ctx, w.Bucket, &mu, u.dir, *u.Partition)
	})
	if err != nil || maps.Equal(next.ends, previous.ends) {
		return err
	}

	// The new hold is written before the previous one is deleted, so that the segments are always
	// protected.
	if err := next.put(ctx, w.Bucket, p.ClusterID); err != nil {
		return err
	}
	w.holds = next
	if previous.name != "" {
		_ = tiering.DeleteHold(ctx, w.Bucket, p.ClusterID, previous.name) // Otherwise it expires with its day.
	}

	return w.checkTieredTopicsExist(p, c)
}

// checkTieredTopicsExist confirms that the segments that p's topics adopted from other clusters,
// which the cut's hold does not cover, were protected by the topics' own holds until now.
func (w *Writer) checkTieredTopicsExist(p *Point, c *cut) error {
	image, err := w.Source.CurrentImage()
	if err != nil {
		return err
	}
	for i, t := range p.Topics {
		if image.ByID[t.topicID()] == nil && t.isTiered() {
			c.fail(c.topics[i], fmt.Errorf("topic %q was deleted during the cut", t.Name))
		}
	}
	return nil
}

// releaseHolds deletes the holds of the days without a retained point, and those that interrupted
// attempts have left. narrowed contains the name of a hold that replaces all others of its day.
func (w *Writer) releaseHolds(
	ctx context.Context, image *metadata.Image, retained []PointInfo, narrowed map[string]string,
) error {
	days := make(map[string]bool)
	for _, p := range retained {
		days[dayHoldName(p.Time)] = true
	}

	var unneeded []string
	err := w.Bucket.List(ctx, tiering.HoldsDir(image.BucketOwnerID()), func(o objstore.Object) bool {
		name := path.Base(o.Key)
		day := name[:min(len(name), len(dayHoldName(0)))]
		replaced := narrowed[day] != "" && narrowed[day] != name
		isCutHold := strings.HasPrefix(name, cutHoldPrefix)
		isObsoleteDayHold := strings.HasPrefix(name, dayHoldPrefix) && (!days[day] || replaced)
		if isCutHold || isObsoleteDayHold {
			unneeded = append(unneeded, o.Key)
			if name == w.holds.name {
				w.holds = dailyHold{}
			}
		}
		return true
	})
	if err != nil {
		return err
	}

	return w.deleteObjects(ctx, image, unneeded)
}

// narrowHold writes a hold for exactly the given points, which must have the same day. It returns
// its name, or "" if the day's existing holds must remain because an object is lost.
func (w *Writer) narrowHold(ctx context.Context, points []PointInfo) (string, error) {
	last := points[len(points)-1]
	hold := newDailyHold(dayHoldName(last.Time) + "-" + last.ID + "-" + newNonce())

	var mu sync.Mutex
	err := w.forEachPoint(ctx, points, func(p *Point, err error) (bool, error) {
		if err != nil {
			return false, err
		}
		logs := p.partitionsByDir()
		maps.DeleteFunc(logs, func(dir string, log Partition) bool { return !hold.lacks(dir, log) })
		dirs := slices.Sorted(maps.Keys(logs))
		return true, forEach(ctx, w.Runtime, maxConcurrency, dirs, func(ctx context.Context, dir string) error {
			return hold.extend(ctx, w.Bucket, &mu, dir, logs[dir])
		})
	})

	switch {
	case IsDataLoss(err):
		return "", nil
	case err != nil || len(hold.byPrefix) == 0:
		return hold.name, err
	}
	return hold.name, hold.put(ctx, w.Bucket, last.ClusterID)
}

func (w *Writer) deleteHolds(ctx context.Context, clusterID string, matches func(name string) bool) (err error) {
	listErr := w.Bucket.List(ctx, tiering.HoldsDir(clusterID), func(o objstore.Object) bool {
		if matches(path.Base(o.Key)) {
			err = w.Bucket.Delete(ctx, o.Key)
		}
		return err == nil
	})
	return cmp.Or(err, listErr)
}

// holdAdopted protects the tiered segments of a restored topic until that topic is deleted.
func (r *Restorer) holdAdopted(ctx context.Context, ownerID string, t *topicRestore) error {
	byPartition := make([][]tiering.Hold, t.Partitions)
	if err := r.forEachIndex(ctx, maxConcurrency, t.Partitions, func(ctx context.Context, i int) (err error) {
		log := t.source.Partitions[i]
		byPartition[i], err = tiering.HoldsFor(ctx, r.Bucket, log.Tiered, log.Start)
		return err
	}); err != nil {
		return err
	}

	all := slices.Concat(byPartition...)
	if len(all) == 0 {
		return nil
	}
	return tiering.PutHold(ctx, r.Bucket, ownerID, tiering.TopicHoldName(t.id), all)
}
