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
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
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

// Writer creates and expires the restore points of one cluster. It is not safe for concurrent use.
type Writer struct {
	Repository
	Runtime actors.Runtime
	Source  Source
	Local   metadata.LocalConfig
	// MergeBytes limits the size of the small segments that one upload replaces. 0 disables merging.
	MergeBytes int64

	// uploaded contains, by key prefix, the partitions of the point with ID parent and the uploads
	// of later failed attempts. It is nil until the first attempt.
	uploaded map[string]Partition
	omitted  map[metadata.TopicID]bool // topics that the parent lacks
	repairs  map[string]bool           // keys of the repair requests that uploaded reflects
	parent   string
	deleted  uint64 // see lastDeletedSequence
	full     bool
	warnings []string // for the next point
	holds    dailyHold
	swept    sweepResult
	clean    map[gap]bool // gaps without garbage
}

// StartFull makes the next point independent of all existing backup objects.
func (w *Writer) StartFull() {
	w.uploaded = nil
	w.full = true
}

// CreateOptions controls one attempt to create a restore point.
type CreateOptions struct {
	Selects func(topic string) bool
	// AllowPartial omits every topic that fails. Otherwise the attempt fails, unless a retry is
	// unlikely to help.
	AllowPartial bool
}

// Created describes a new restore point.
type Created struct {
	Point    PointInfo  `json:"Point"`
	Omitted  []Omission `json:"Omitted,omitempty"`
	Warnings []string   `json:"Warnings,omitempty"`
}

// Create makes one attempt to create a restore point of the selected topics. After an error, the
// next call takes a new cut and reuses the completed uploads, so successive attempts become
// shorter.
func (w *Writer) Create(ctx context.Context, o CreateOptions, progress *Tracker) (Created, error) {
	progress.startPhase("recording offsets", 0)
	image, err := w.Source.CurrentImage()
	if err != nil {
		return Created{}, err
	}

	parent, err := w.loadParent(ctx, image)
	if err == nil {
		err = w.startRepairs(ctx, image.BucketOwnerID())
	}
	if err != nil {
		return Created{}, err
	}

	// This ID identifies the attempt. The point receives its own ID and time after the cut.
	info := newPointInfo(image.BucketOwnerID(), max(parent.Sequence, w.deleted)+1, w.Runtime.Now())
	p := &Point{Version: formatVersion, PointInfo: info}
	c := &cut{
		runtime: w.Runtime, source: w.Source, token: p.ID, CreateOptions: o,
		failures: &failures{allowPartial: o.AllowPartial, known: w.omitted},
	}
	defer c.release(ctx)

	uploads, err := w.capture(ctx, p, c, image)
	if err == nil {
		err = w.uploadAll(ctx, c, uploads, progress)
	}
	if err == nil {
		err = omitFailedTopics(p, c)
	}
	if err == nil {
		err = w.publish(ctx, p)
	}
	if err != nil {
		return Created{}, err
	}

	w.finishRepairs(ctx)
	created := Created{Point: p.PointInfo, Omitted: p.Omissions(), Warnings: w.warnings}
	w.warnings = nil
	return created, nil
}

// capture takes the cut, fills in p's positions and holds its tiered segments.
func (w *Writer) capture(ctx context.Context, p *Point, c *cut, image *metadata.Image) ([]*upload, error) {
	var uploads []*upload
	err := w.suspendTieredDeletion(ctx, p.PointInfo, func() error {
		if err := c.take(ctx, image); err != nil {
			return err
		}

		p.PointInfo = newPointInfo(p.ClusterID, p.Sequence, w.Runtime.Now().Add(time.Millisecond-1)) // rounds up
		uploads = w.planUploads(p, c)
		if err := w.forEachUpload(ctx, c, uploads, w.describe); err != nil {
			return err
		}

		if err := c.firstIntolerable(c.topics); err != nil {
			return err
		}
		return w.extendDailyHold(ctx, p, c, uploads)
	})
	return uploads, err
}

// forEachUpload calls f for the partitions of the topics that have not failed. An error fails only
// its topic, unless the bucket or the metadata is unavailable too.
func (w *Writer) forEachUpload(
	ctx context.Context, c *cut, uploads []*upload, f func(context.Context, *upload) error,
) error {
	return forEach(ctx, w.Runtime, maxConcurrency, uploads, func(ctx context.Context, u *upload) error {
		if c.errorOf(u.topic) != nil {
			return nil
		}
		err := f(ctx, u)
		if err == nil {
			return nil
		}

		err = fmt.Errorf("back up %s-%d on node %d: %w", u.source.Topic, u.source.Index, u.node, err)
		c.fail(u.topic, err)

		// Distinguish an outage of the metadata or the bucket, which ends the attempt, from a
		// failure of this topic.
		if _, imageErr := w.Source.CurrentImage(); imageErr != nil {
			return imageErr
		}
		if w.Bucket.List(ctx, pointsDir(u.point.ClusterID), func(objstore.Object) bool { return false }) != nil {
			return err
		}
		return nil
	})
}

// omitFailedTopics moves the topics that failed to p.Omitted. It fails if the attempt should be
// repeated, or if only internal topics and schemas would remain.
func omitFailedTopics(p *Point, c *cut) error {
	if err := c.firstIntolerable(c.topics); err != nil {
		return err
	}

	var complete []Topic
	var first error
	for i, t := range p.Topics { // c.topics has the same order.
		err := c.errorOf(c.topics[i])
		if err == nil {
			complete = append(complete, t)
			continue
		}

		omitted := OmittedTopic{Omission: Omission{Name: t.Name, Reason: err.Error()}, ID: t.ID, Internal: t.Internal}
		for _, log := range t.Partitions {
			// Both bounds depend on Tiered, so it is cleared afterward.
			log.Start, log.End = log.copyStart(), log.copyEnd()
			log.Tiered = nil
			omitted.Uploaded = append(omitted.Uploaded, log)
		}
		p.Omitted = append(p.Omitted, omitted)
		if !t.Internal {
			first = cmp.Or(first, err)
		}
	}

	hasRecords := func(t Topic) bool { return !t.Internal && !c.image.RegistryOwns(t.Name) }
	if first != nil && !slices.ContainsFunc(complete, hasRecords) {
		return fmt.Errorf("no selected topic could be backed up: %w", first)
	}

	p.Topics = complete
	p.Partial = len(p.Omitted) > 0
	return nil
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
	isLoaded := w.uploaded != nil && latest.ID == w.parent
	if err != nil || isLoaded {
		return latest, err
	}

	if w.deleted, err = w.lastDeletedSequence(ctx, image.BucketOwnerID()); err != nil {
		return latest, err
	}

	parent := new(Point)
	if slices.Contains(image.Bucket.Points, latest.ID) && !w.full {
		switch loaded, err := w.Load(ctx, latest); {
		case err == nil:
			parent = loaded
		case errors.Is(err, errUnsupportedVersion):
			return latest, fmt.Errorf("%w; to continue without that point, run `troupe backup create --full`", err)
		case IsDataLoss(err):
			w.warnings = []string{fmt.Sprintf("all records were uploaded again: %v", err)}
		default:
			return latest, err
		}
	}

	w.uploaded = parent.partitionsByDir()
	w.repairs = make(map[string]bool)
	w.setParent(latest.ID, parent.Omitted)
	return latest, nil
}

func (w *Writer) setParent(id string, omitted []OmittedTopic) {
	w.parent = id
	w.omitted = make(map[metadata.TopicID]bool)
	for _, t := range omitted {
		w.omitted[parseTopicID(t.ID)] = true
	}
}

// upload is the work for one partition of a new point.
type upload struct {
	// Partition contains the previous uploads until describe replaces them.
	*Partition
	point      *Point
	cut        *cut
	topic      *metadata.Topic
	source     *metadata.Partition
	node       metadata.NodeID
	dir        string
	lastStable int64
	overtaken  bool // the log start has passed the end of the previous upload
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

		for _, s := range configdef.TopicSettings {
			if _, overridden := t.Configs[s.Name]; !overridden && s.Copy.Restore == configdef.RestoreEffective {
				topic.Inherited[s.Name] = w.Local.TopicSetting(c.image, t, s.Name).Text()
			}
		}

		for i, source := range t.Partitions {
			dir := partitionDir(p.ClusterID, topic.ID, i)
			topic.Partitions[i] = w.uploaded[dir]
			uploads = append(uploads, &upload{
				Partition: &topic.Partitions[i], point: p, cut: c, topic: t, source: source,
				node: c.leaders[source.RaftGroup], dir: dir,
			})
		}
		p.Topics = append(p.Topics, topic)
	}
	return uploads
}

// describe fills in the partition's position and its reusable segments.
func (w *Writer) describe(ctx context.Context, u *upload) error {
	previous, known := w.uploaded[u.dir]
	position, err := w.Source.Describe(ctx, u.node, DescribeRequest{
		Token: u.cut.token, RaftGroup: u.source.RaftGroup,
		Probe: previous.Segments.End() - 1, Unpaused: u.cut.pauseErr != nil,
	})
	if err != nil {
		return err
	}
	if position.InTransaction {
		return fmt.Errorf("the partition has transactions, and commits could not be paused: %w", u.cut.pauseErr)
	}

	*u.Partition = Partition{
		Start: position.Start, End: position.End, Tiered: position.Tiered.From(position.Start),
		Compacted: position.Compacted, RecreatedAt: u.source.FirstOffset,
	}
	u.lastStable = position.LastStable
	u.overtaken = known && previous.copyEnd() < position.Start

	// Forced recovery can replace the end of a log. Compaction can remove the tombstones and
	// markers that the old segments need.
	sameHistory := previous.LastEpoch == position.ProbeEpoch && previous.Segments.End() <= position.End
	if sameHistory && previous.Compacted == position.Compacted && previous.copyStart() <= u.copyStart() {
		u.Segments = slices.Clone(previous.Segments.From(u.copyStart()))
		u.LastEpoch = previous.LastEpoch
	}
	return nil
}

// priority orders the uploads. Compacted logs are first, because their compaction waits for the
// upload. Logs with short-lived records, such as Kafka Streams repartition topics, follow, because
// their deleted records occupy the disk until the upload.
func (u *upload) priority() int {
	switch {
	case u.topic.Settings().Policy.Compact:
		return 0
	case u.overtaken:
		return 1
	}
	return 2
}

// uploadAll continues after a topic has failed, so that the next attempt has little left to upload.
func (w *Writer) uploadAll(ctx context.Context, c *cut, uploads []*upload, progress *Tracker) error {
	progress.startPhase("uploading", len(uploads))
	slices.SortStableFunc(uploads, func(a, b *upload) int { return cmp.Compare(a.priority(), b.priority()) })

	err := w.forEachUpload(ctx, c, uploads, func(ctx context.Context, u *upload) error {
		defer progress.add(1, 0)
		// A merge is optional. If it fails, the new records may still be readable.
		if keep := mergeIndex(u.Segments, w.MergeBytes); keep < len(u.Segments) && u.copyEnd() < u.End {
			_ = w.uploadSegment(ctx, u, keep, progress)
		}

		for u.copyEnd() < u.End {
			if err := w.writePages(ctx, u); err != nil {
				return err
			}
			if err := w.uploadSegment(ctx, u, len(u.Segments), progress); err != nil {
				return err
			}
		}
		return nil
	})

	// Retain the completed uploads even after an error, so that the next attempt reuses them.
	clear(w.uploaded)
	for _, u := range uploads {
		w.uploaded[u.dir] = *u.Partition
	}
	return err
}

// mergeRatio is the factor by which the following segments must exceed a segment before they are
// merged with it.
const mergeRatio = 2

// mergeIndex returns the position of the first segment that the next upload should replace, or
// len(m). As in size-tiered compaction, the sizes of the trailing segments decrease geometrically.
// Their number, and the number of times that a record is uploaded, are logarithmic in maxBytes.
func mergeIndex(m remotelog.Manifest, maxBytes int64) int {
	first := len(m)
	var following int64
	for i, s := range slices.Backward(m) {
		if s.Level > 0 || s.Bytes+following >= maxBytes {
			break
		}
		if following >= mergeRatio*s.Bytes {
			first = i
		}
		following += s.Bytes
	}
	return first
}

func (w *Writer) writePages(ctx context.Context, u *upload) error {
	for children := u.Segments.NextPage(); children != nil; children = u.Segments.NextPage() {
		object, page := remotelog.EncodePage(children)
		page.Key = newDataKey(u.dir, u.point.Sequence, page.Start, "man")
		if err := w.Bucket.Put(ctx, page.Key, object); err != nil {
			return err
		}
		u.Segments, _ = u.Segments.WithPage(page) // A page from NextPage always fits.
	}
	return nil
}

// uploadSegment uploads a segment that follows the first keep references and replaces any others.
// The records come from the replica, so a merge downloads nothing. Older points retain the replaced
// segments until they expire.
func (w *Writer) uploadSegment(ctx context.Context, u *upload, keep int, progress *Tracker) error {
	from := max(u.copyStart(), u.Segments[:keep].End())
	got, err := w.Source.Upload(ctx, u.node, UploadRequest{
		Token: u.cut.token, RaftGroup: u.source.RaftGroup, From: from, To: u.End,
		Key: newDataKey(u.dir, u.point.Sequence, from, "seg"),
	})
	switch {
	case err != nil:
		return err
	case got.Deleted || got.Compacted > u.lastStable:
		// Beyond the cut's last stable offset, a record that the point excludes may have replaced
		// an included record.
		return errCutObsolete
	case got.Compacted != u.Compacted:
		// The log was compacted since the earlier segments were read, so the upload starts again.
		u.Segments = nil
		u.Compacted = got.Compacted
	case got.Segment.Start != from || got.Segment.End <= u.copyEnd() || got.Segment.End > u.End:
		return fmt.Errorf("segment covers offsets [%d, %d), expected a prefix of [%d, %d)",
			got.Segment.Start, got.Segment.End, from, u.End)
	default:
		// Reading one byte confirms that the uploader uses the same bucket as this node.
		if _, err := w.Bucket.Get(ctx, got.Segment.Key, 0, 1); err != nil {
			// The error is not wrapped, because a retry can upload the segment again.
			return fmt.Errorf("the metadata leader cannot read the uploaded segment; "+
				"object.store.url must identify the same bucket on all nodes: %v", err)
		}
		u.Segments = append(u.Segments[:keep:keep], got.Segment)
		u.LastEpoch = got.LastEpoch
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

	// The ID is committed before the point is written, because loadParent reuses only the points
	// that the metadata lists.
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
	w.setParent(p.ID, p.Omitted)
	w.full = false
	return nil
}
