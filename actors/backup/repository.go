package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Repository reads the backups in a bucket. Errors about an object contain its key.
type Repository struct {
	Bucket  objstore.Bucket
	runtime actors.Runtime
}

var clusterIDPattern = regexp.MustCompile(`^[\w-]{1,64}$`)

// List returns a cluster's restore points, oldest first.
func (r Repository) List(ctx context.Context, clusterID string) ([]PointInfo, error) {
	if !clusterIDPattern.MatchString(clusterID) {
		return nil, fmt.Errorf("invalid cluster ID %q", clusterID)
	}

	var points []PointInfo
	err := r.Bucket.List(ctx, pointsDir(clusterID), func(o objstore.Object) bool {
		if p, ok := parsePointKey(o.Key); ok {
			points = append(points, p)
		}
		return true
	})
	return points, err
}

// ListAll returns the restore points of all clusters, ordered by cluster ID and sequence number.
func (r Repository) ListAll(ctx context.Context) ([]PointInfo, error) {
	dirs, err := r.Bucket.ListDirs(ctx, "")
	if err != nil {
		return nil, err
	}

	all := []PointInfo{}
	for _, dir := range dirs {
		if id := strings.TrimSuffix(dir, "/"); clusterIDPattern.MatchString(id) {
			points, err := r.List(ctx, id)
			if err != nil {
				return nil, err
			}
			all = append(all, points...)
		}
	}
	return all, nil
}

// Load reads and validates a restore point.
func (r Repository) Load(ctx context.Context, info PointInfo) (*Point, error) {
	object, err := r.Bucket.Get(ctx, info.key(), 0, -1)
	if err != nil {
		return nil, err
	}
	return info.decode(object)
}

// decode validates the object that was read from the point's key.
func (p PointInfo) decode(object []byte) (*Point, error) {
	got, err := decodePoint(object)
	if err == nil && (got.key() != p.key() || got.Sequence != p.Sequence) {
		err = fmt.Errorf("content belongs to restore point %s of cluster %s", got.ID, got.ClusterID)
	}
	if err != nil {
		return nil, objstore.WrapError("decode", p.key(), fmt.Errorf("%w: %w", remotelog.ErrCorrupt, err))
	}
	return got, nil
}

// Selector selects the latest restore point that matches all nonzero fields.
type Selector struct {
	ClusterID string // required unless Point is set
	Point     string
	Before    time.Time
	Topic     string // a topic that the point must contain
	// FromSource makes a Service read the bucket of backup.source.url instead of the cluster's own.
	FromSource bool
}

func (s Selector) allowsTime(ms int64) bool { return s.Before.IsZero() || ms <= s.Before.UnixMilli() }

// Find loads the selected restore point. It fails on an unreadable candidate instead of using an
// older point.
func (r Repository) Find(ctx context.Context, s Selector) (*Point, error) {
	var points []PointInfo
	var err error
	if s.ClusterID == "" && s.Point != "" {
		points, err = r.ListAll(ctx)
	} else {
		points, err = r.List(ctx, s.ClusterID)
	}
	if err != nil {
		return nil, err
	}

	points = slices.DeleteFunc(points, func(info PointInfo) bool {
		isOtherPoint := s.Point != "" && s.Point != info.ID
		return isOtherPoint || !s.allowsTime(info.Time)
	})

	var lacking *OmittedTopic
	p, err := r.findLatest(ctx, points, func(p *Point) bool {
		lacking = cmp.Or(lacking, p.Omission(s.Topic))
		return s.allowsTime(p.Time) && (s.Topic == "" || p.Topic(s.Topic) != nil)
	})
	switch {
	case IsDataLoss(err):
		return nil, fmt.Errorf("%w; run `troupe backup list` and select another point with --point", err)
	case err == nil && p != nil && lacking != nil && lacking.ID != p.Topic(s.Topic).ID:
		return nil, fmt.Errorf("topic %q has no backup: %s; to use a deleted topic of the same name, add --point %s",
			s.Topic, lacking.Reason, p.ID)
	case err != nil || p != nil:
		return p, err
	case lacking != nil:
		return nil, fmt.Errorf("%w with %s: the backup of the topic failed: %s", errNoPoint, s, lacking.Reason)
	}

	list := "troupe backup list"
	if s.FromSource {
		list += " --from-source"
	}
	return nil, fmt.Errorf("%w with %s: run `%s`, and select one with --cluster or --point", errNoPoint, s, list)
}

// selectionWarnings explains why the point that Find selected for a topic may lack the expected
// records. It ignores unreadable points, which must not prevent a restore from p.
func (r Repository) selectionWarnings(ctx context.Context, s Selector, p *Point) (all []string) {
	if s.Topic == "" || s.Point != "" {
		return nil
	}

	points, err := r.List(ctx, p.ClusterID)
	at := slices.IndexFunc(points, func(info PointInfo) bool { return info.ID == p.ID })
	if err != nil || at < 0 {
		return nil
	}

	load := func(i int) *Point {
		other, _ := r.Load(ctx, points[i])
		return cmp.Or(other, new(Point))
	}

	if next := at + 1; next < len(points) && points[next].Partial && s.allowsTime(points[next].Time) {
		if o := load(next).Omission(s.Topic); o != nil {
			all = append(all, fmt.Sprintf("point %s is the last copy of topic %q and lacks any later records, "+
				"because the next backup omitted the topic: %s", p.ID, s.Topic, o.Reason))
		}
	}

	if at > 0 {
		if lost := recreatedSince(load(0), p.Topic(s.Topic)); lost != nil {
			all = append(all, fmt.Sprintf("partitions %v of topic %q were recreated after a loss, so point %s lacks "+
				"their lost records; to restore those, add --before TIME_OF_LOSS", lost, s.Topic, p.ID))
		}
	}

	// A client recreates a deleted topic immediately, so the original precedes the topic's first point.
	id := p.Topic(s.Topic).ID
	hasTopic := func(i int) bool {
		other := load(i)
		t, o := other.Topic(s.Topic), other.Omission(s.Topic)
		return (t != nil && t.ID == id) || (o != nil && o.ID == id)
	}
	if at == 0 || hasTopic(0) {
		return all
	}
	if first := sort.Search(at, hasTopic); first > 0 {
		if t := load(first - 1).Topic(s.Topic); t != nil && t.ID != id {
			all = append(all, fmt.Sprintf("topic %q was deleted and recreated before the selected point; "+
				"for the deleted topic (%d bytes), use --point %s", s.Topic, t.Bytes(), points[first-1].ID))
		}
	}
	return all
}

// recreatedSince returns the partitions of t that were recreated, unless an earlier point already
// contains the recreated partition.
func recreatedSince(earlier *Point, t *Topic) (indexes []int) {
	var before []Partition
	if old := earlier.Topic(t.Name); old != nil && old.ID == t.ID {
		before = old.Partitions
	}

	for i, p := range t.Partitions {
		alreadyRecreated := i < len(before) && before[i].RecreatedAt == p.RecreatedAt
		if p.RecreatedAt > 0 && !alreadyRecreated {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

var errNoPoint = errors.New("found no restore point")

// String describes the criteria.
func (s Selector) String() string {
	var parts []string
	for _, field := range [][2]string{{"cluster", s.ClusterID}, {"ID", s.Point}, {"topic", s.Topic}} {
		if field[1] != "" {
			parts = append(parts, fmt.Sprintf("%s %q", field[0], field[1]))
		}
	}
	if !s.Before.IsZero() {
		parts = append(parts, "a time before "+s.Before.Format(time.RFC3339Nano))
	}
	return strings.Join(parts, " and ")
}

func (r Repository) loadPage(ctx context.Context, page remotelog.Ref) (remotelog.Manifest, error) {
	object, err := r.Bucket.Get(ctx, page.Key, 0, -1)
	if err != nil {
		return nil, err
	}
	m, err := remotelog.ParsePage(page, object)
	return m, objstore.WrapError("decode", page.Key, err)
}
