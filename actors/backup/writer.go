package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// UploadRequest requests a segment that starts at From and ends at or before To.
type UploadRequest struct {
	Token     string              `json:"Token"`
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Key       string              `json:"Key"`
	From      int64               `json:"From"`
	To        int64               `json:"To"`
}

// UploadResult describes an uploaded segment and the state of the log after it was read.
type UploadResult struct {
	Segment   remotelog.Ref `json:"Segment"`
	LastEpoch int32         `json:"LastEpoch"`
	Compacted int64         `json:"Compacted"`
	Deleted   bool          `json:"Deleted"` // nothing was uploaded, because the log start has passed the offset
}

// errCutObsolete means that the log no longer has the content that it had at the cut.
var errCutObsolete = errors.New("records were deleted or compacted before they were uploaded")

// inheritedSettings are preserved even if a topic does not override them, because a different
// default in the restored cluster could delete or reject records, or fill the local disks.
var inheritedSettings = []string{
	"cleanup.policy", "delete.retention.ms", "local.retention.bytes", "local.retention.ms", "max.message.bytes",
	"message.timestamp.type", "min.compaction.lag.ms", "retention.bytes", "retention.ms",
}

// Writer creates and expires the restore points of one cluster. It is not safe for concurrent use.
type Writer struct {
	Repository
	Runtime actors.Runtime
	Source  Source
	Local   metadata.LocalConfig

	// uploaded contains, by key prefix, the partitions of the point with ID parent and the uploads
	// of later failed attempts. It is nil until the first attempt.
	uploaded map[string]Partition
	repairs  map[string]bool // keys of the repair requests that uploaded reflects
	parent   string
	full     bool
	holds    dailyHold
	swept    sweepResult
}

// StartFull makes the next point independent of all existing backup objects.
func (w *Writer) StartFull() { w.uploaded, w.full = nil, true }

// Create makes one attempt to create a restore point of the selected topics. After an error, the
// next call takes a new cut and reuses the completed uploads, so successive attempts become
// shorter.
func (w *Writer) Create(ctx context.Context, selects func(topic string) bool, progress *Tracker) (PointInfo, error) {
	progress.startPhase("recording offsets", 0)
	image, err := w.Source.CurrentImage()
	if err != nil {
		return PointInfo{}, err
	}
	parent, err := w.loadParent(ctx, image)
	if err == nil {
		err = w.startRepairs(ctx, image.BucketOwnerID())
	}
	if err != nil {
		return PointInfo{}, err
	}
	// This ID identifies the attempt. The point receives its own ID and time after the cut.
	info := newPointInfo(image.BucketOwnerID(), parent.Sequence+1, w.Runtime.Now())
	p := &Point{Version: formatVersion, PointInfo: info}
	c := &cut{runtime: w.Runtime, source: w.Source, token: p.ID, selects: selects}
	defer c.release(ctx)
	var uploads []*upload
	err = w.holdTiered(ctx, p, func() error {
		if err := c.take(ctx, image); err != nil {
			return err
		}
		p.PointInfo = newPointInfo(p.ClusterID, p.Sequence, w.Runtime.Now().Add(time.Millisecond-1)) // rounds up
		uploads = w.planUploads(p, c)
		return forEach(ctx, w.Runtime, maxConcurrency, uploads, w.describe)
	})
	if err == nil {
		err = w.uploadAll(ctx, uploads, progress)
	}
	if err == nil {
		err = w.publish(ctx, p)
	}
	if err != nil {
		return PointInfo{}, err
	}
	w.finishRepairs(ctx)
	return p.PointInfo, nil
}

// Latest returns a cluster's latest restore point, or the zero value if it has none.
func (r Repository) Latest(ctx context.Context, clusterID string) (PointInfo, error) {
	points, err := r.List(ctx, clusterID)
	if err != nil || len(points) == 0 {
		return PointInfo{}, err
	}
	return points[len(points)-1], nil
}

// loadParent returns the latest point and bases w.uploaded on it. A point that the metadata does
// not list is not reused: it may belong to a history that a disk restore abandoned, which can have
// the same leader epochs as the current history.
func (w *Writer) loadParent(ctx context.Context, image *metadata.Image) (PointInfo, error) {
	latest, err := w.Latest(ctx, image.BucketOwnerID())
	if err != nil || w.uploaded != nil && latest.ID == w.parent {
		return latest, err
	}
	parent := new(Point)
	if slices.Contains(image.Bucket.Points, latest.ID) && !w.full {
		if parent, err = w.Load(ctx, latest); err != nil {
			return latest, fmt.Errorf("%w; if the object is corrupt, run `troupe backup create --full`", err)
		}
	}
	w.parent, w.uploaded, w.repairs = latest.ID, parent.partitionsByDir(), make(map[string]bool)
	return latest, nil
}

// upload is the work for one partition of a new point.
type upload struct {
	*Partition
	point      *Point
	token      string
	source     *metadata.Partition
	node       metadata.NodeID
	dir        string
	lastStable int64
	compacts   bool
	overtaken  bool // the log start has passed the end of the previous upload
	obsolete   bool
}

func (u *upload) wrapError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("back up %s-%d on node %d: %w", u.source.Topic, u.source.Index, u.node, err)
}

// planUploads adds the cut's metadata to p and returns an upload for each partition.
func (w *Writer) planUploads(p *Point, c *cut) (uploads []*upload) {
	p.ClusterState = clusterStateOf(c.image)
	for _, t := range c.topics {
		topic := Topic{
			Name: t.Name, ID: hex.EncodeToString(t.ID[:]), Internal: t.Internal, Configs: t.Configs,
			ReplicationFactor: max(t.Partitions[0].ReplicationFactor(), t.Partitions[0].TargetVoters),
			Inherited:         make(map[string]string),
			Partitions:        make([]Partition, len(t.Partitions)),
		}
		for _, name := range inheritedSettings {
			if _, overridden := t.Configs[name]; !overridden {
				topic.Inherited[name] = w.Local.TopicSetting(c.image, t, name).Text()
			}
		}
		for i, source := range t.Partitions {
			uploads = append(uploads, &upload{
				Partition: &topic.Partitions[i], point: p, token: c.token, source: source,
				node: c.leaders[source.RaftGroup],
				dir:  partitionDir(p.ClusterID, topic.ID, i), compacts: t.Settings().Policy.Compact,
			})
		}
		p.Topics = append(p.Topics, topic)
	}
	return uploads
}

// describe fills in the partition's position and its reusable segments.
func (w *Writer) describe(ctx context.Context, u *upload) error {
	previous, known := w.uploaded[u.dir]
	at, err := w.Source.Describe(ctx, u.node,
		DescribeRequest{u.token, u.source.RaftGroup, previous.Segments.End() - 1})
	if err != nil {
		return u.wrapError(err)
	}
	*u.Partition = Partition{Start: at.Start, End: at.End, Tiered: at.Tiered.From(at.Start), Compacted: at.Compacted}
	u.lastStable, u.overtaken = at.LastStable, known && previous.copyEnd() < at.Start
	// Forced recovery can replace the end of a log. Compaction can remove the tombstones and
	// markers that the old segments need.
	sameHistory := previous.LastEpoch == at.ProbeEpoch && previous.Segments.End() <= at.End
	if sameHistory && previous.Compacted == at.Compacted && previous.copyStart() <= u.copyStart() {
		u.Segments, u.LastEpoch = slices.Clone(previous.Segments.From(u.copyStart())), previous.LastEpoch
	}
	return nil
}

// priority orders the uploads. Compacted logs are first, because their compaction waits for the
// upload. Logs with short-lived records, such as Kafka Streams repartition topics, follow, because
// a deletion invalidates the cut.
func (u *upload) priority() int {
	switch {
	case u.compacts:
		return 0
	case u.overtaken:
		return 1
	}
	return 2
}

// uploadAll continues after an obsolete partition, so that the next attempt has little left to
// upload.
func (w *Writer) uploadAll(ctx context.Context, uploads []*upload, progress *Tracker) error {
	progress.startPhase("uploading", len(uploads))
	slices.SortStableFunc(uploads, func(a, b *upload) int { return cmp.Compare(a.priority(), b.priority()) })
	err := forEach(ctx, w.Runtime, maxConcurrency, uploads, func(ctx context.Context, u *upload) error {
		for u.copyEnd() < u.End && !u.obsolete {
			if err := w.uploadSegment(ctx, u, progress); err != nil {
				return u.wrapError(err)
			}
		}
		progress.add(1, 0)
		return nil
	})
	clear(w.uploaded)
	for _, u := range uploads {
		w.uploaded[u.dir] = *u.Partition
		if u.obsolete && err == nil {
			err = u.wrapError(errCutObsolete)
		}
	}
	return err
}

func (w *Writer) uploadSegment(ctx context.Context, u *upload, progress *Tracker) error {
	for children := u.Segments.NextPage(); children != nil; children = u.Segments.NextPage() {
		object, page := remotelog.EncodePage(children)
		page.Key = newDataKey(u.dir, u.point.Sequence, page.Start, "man")
		if err := w.Bucket.Put(ctx, page.Key, object); err != nil {
			return err
		}
		u.Segments, _ = u.Segments.WithPage(page) // A page from NextPage always fits.
	}
	from := u.copyEnd()
	got, err := w.Source.Upload(ctx, u.node, UploadRequest{
		Token: u.token, RaftGroup: u.source.RaftGroup, From: from, To: u.End,
		Key: newDataKey(u.dir, u.point.Sequence, from, "seg"),
	})
	switch {
	case err != nil:
		return err
	case got.Deleted || got.Compacted > u.lastStable:
		// Beyond the cut's last stable offset, a record that the point excludes may have replaced
		// an included record.
		u.obsolete = true
	case got.Compacted != u.Compacted:
		u.Segments, u.Compacted = nil, got.Compacted
	case got.Segment.Start != from || got.Segment.End <= from || got.Segment.End > u.End:
		return fmt.Errorf("segment covers offsets [%d, %d), expected a prefix of [%d, %d)",
			got.Segment.Start, got.Segment.End, from, u.End)
	default:
		if _, err := w.Bucket.Get(ctx, got.Segment.Key, 0, 1); err != nil {
			return fmt.Errorf("the metadata leader cannot read the uploaded segment; "+
				"object.store.url must identify the same bucket on all nodes: %w", err)
		}
		u.Segments, u.LastEpoch = append(u.Segments, got.Segment), got.LastEpoch
	}
	progress.add(0, got.Segment.Bytes)
	return ctx.Err()
}

// publish writes the point, unless another leader has created a point since this attempt began.
func (w *Writer) publish(ctx context.Context, p *Point) error {
	object, err := p.encode()
	if err != nil {
		return err
	}
	if err := w.Source.Submit(ctx, metadata.Command{UpdateBucket: &metadata.UpdateBucket{Point: p.ID}}); err != nil {
		return fmt.Errorf("record the restore point in the metadata: %w", err)
	}
	latest, err := w.Latest(ctx, p.ClusterID)
	if err != nil {
		return err
	}
	if latest.ID != w.parent {
		return fmt.Errorf("another node created restore point %s concurrently", latest.ID)
	}
	if err := w.Bucket.Put(ctx, p.key(), object); err != nil {
		return err
	}
	w.parent, w.full = p.ID, false
	return nil
}
