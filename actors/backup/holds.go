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

func dayHoldName(ms int64) string { return dayHoldPrefix + time.UnixMilli(ms).UTC().Format("20060102") }

// holdTiered suspends the cluster's deletion of tiered segments while capture fills in p, and then
// holds the segments that p references. It does not call capture if the bucket is not writable.
func (w *Writer) holdTiered(ctx context.Context, p *Point, capture func() error) error {
	name := cutHoldPrefix + p.ID
	err := tiering.PutHold(ctx, w.Bucket, p.ClusterID, name,
		[]tiering.Hold{{Prefix: remotelog.ClusterDir(p.ClusterID), To: math.MaxInt64}})
	if err == nil {
		err = capture()
	}
	if err == nil {
		err = w.extendDailyHold(ctx, p)
	}
	// This includes the holds of interrupted attempts, but not those of a newer leader.
	return cmp.Or(err, w.deleteHolds(ctx, p.ClusterID, func(other string) bool {
		return strings.HasPrefix(other, cutHoldPrefix) && other <= name
	}))
}

func (w *Writer) extendDailyHold(ctx context.Context, p *Point) error {
	day := dayHoldName(p.Time)
	if !strings.HasPrefix(w.holds.name, day) {
		w.holds = dailyHold{byPrefix: make(map[string]tiering.Hold), ends: make(map[string]int64)}
	}
	logs := p.partitionsByDir()
	maps.DeleteFunc(logs, func(dir string, log Partition) bool {
		return len(log.Tiered) == 0 || log.Tiered.End() == w.holds.ends[dir]
	})
	if len(logs) == 0 {
		return nil
	}
	previous, next := w.holds, dailyHold{day + "-" + p.ID, maps.Clone(w.holds.byPrefix), maps.Clone(w.holds.ends)}
	var mu sync.Mutex
	dirs := slices.Sorted(maps.Keys(logs))
	err := forEach(ctx, w.Runtime, maxConcurrency, dirs, func(ctx context.Context, dir string) error {
		holds, err := tiering.HoldsFor(ctx, w.Bucket, logs[dir].Tiered, logs[dir].Start)
		mu.Lock()
		defer mu.Unlock()
		next.ends[dir] = logs[dir].Tiered.End()
		for _, h := range holds {
			if known, ok := next.byPrefix[h.Prefix]; ok {
				h.From, h.To = min(h.From, known.From), max(h.To, known.To)
			}
			next.byPrefix[h.Prefix] = h
		}
		return err
	})
	if err != nil {
		return err
	}
	holds := slices.SortedFunc(maps.Values(next.byPrefix), func(a, b tiering.Hold) int {
		return cmp.Compare(a.Prefix, b.Prefix)
	})
	if err := tiering.PutHold(ctx, w.Bucket, p.ClusterID, next.name, holds); err != nil {
		return err
	}
	if w.holds = next; previous.name != "" {
		_ = tiering.DeleteHold(ctx, w.Bucket, p.ClusterID, previous.name) // Otherwise it expires with its day.
	}
	return w.checkTieredTopicsExist(p)
}

// checkTieredTopicsExist confirms that the segments that p's topics adopted from other clusters,
// which the cut's hold does not cover, were protected by the topics' own holds until now.
func (w *Writer) checkTieredTopicsExist(p *Point) error {
	image, err := w.Source.CurrentImage()
	if err != nil {
		return err
	}
	for _, t := range p.Topics {
		if image.ByID[t.topicID()] == nil && t.isTiered() {
			return fmt.Errorf("topic %q was deleted during the cut", t.Name)
		}
	}
	return nil
}

// releaseHolds deletes the daily holds that precede all retained points.
func (w *Writer) releaseHolds(ctx context.Context, retained []PointInfo) error {
	oldest := slices.MinFunc(retained, func(a, b PointInfo) int { return cmp.Compare(a.Time, b.Time) })
	return w.deleteHolds(ctx, oldest.ClusterID, func(name string) bool {
		return strings.HasPrefix(name, dayHoldPrefix) && name < dayHoldName(oldest.Time)
	})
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
