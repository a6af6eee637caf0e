package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// Target is the cluster into which a Restorer writes. Its methods are safe for concurrent use and
// retry transient failures until a deadline. Import, RestoreGroup and RestoreShare are idempotent.
type Target interface {
	CurrentImage() (*metadata.Image, error)
	// AcquireBucket returns the owner ID under which the cluster may write. See tiering.Owner.
	AcquireBucket(context.Context) (string, error)
	// FreeBytes returns the total free disk space of the nodes, including their reserves, or 0 if it
	// is unknown.
	FreeBytes(context.Context) int64
	ValidateTopic(NewTopic) error
	// CreateTopic creates a topic that is unavailable to clients until metadata.FinishRestore.
	CreateTopic(context.Context, NewTopic) (metadata.TopicID, error)
	Submit(context.Context, metadata.Command) error
	// Import returns the high watermark after the request.
	Import(context.Context, ImportRequest) (int64, error)
	RestoreGroup(context.Context, GroupRequest) error
	RestoreShare(context.Context, sharestate.Key, sharedelivery.Snapshot) error
}

// ImportRequest is one step of a partition's restore. At most one of Adopt, Segment and Finish is
// set. If none is set, the request only reads the high watermark.
type ImportRequest struct {
	Topic     metadata.TopicID   `json:"Topic"`
	Partition int32              `json:"Partition"`
	LogStart  int64              `json:"LogStart"`
	Adopt     remotelog.Manifest `json:"Adopt,omitempty"`   // attach tiered segments to the empty log
	Segment   *remotelog.Ref     `json:"Segment,omitempty"` // append the missing batches of a segment
	Finish    bool               `json:"Finish,omitempty"`  // abort the open transactions and end the import
	// From is the offset up to which the log must already be complete.
	From int64 `json:"From"`
}

// Restorer restores topics from a Repository. It has no state: progress is stored in the restored
// topics, so repeating an interrupted request resumes it.
type Restorer struct {
	Repository
	Runtime actors.Runtime
	Target  Target
	Local   metadata.LocalConfig
}

// ErrIncomplete is wrapped by the error of a restore that may have changed the cluster.
var ErrIncomplete = errors.New("incomplete restore")

// Restore executes req. All topics become available together, after their records, offsets and ACLs
// are restored.
func (r *Restorer) Restore(ctx context.Context, req RestoreRequest, progress *Tracker) (Report, error) {
	if req.NewName != "" && req.Topic == "" {
		return Report{}, errors.New("a new name requires a topic")
	}
	if _, set := req.Configs["remote.storage.enable"]; set {
		return Report{}, errors.New("remote.storage.enable can be changed only after the restore")
	}
	progress.startPhase("finding the restore point", 0)
	image, err := r.Target.CurrentImage()
	if err != nil {
		return Report{}, err
	}
	p, err := r.findPoint(ctx, req, image)
	if err != nil {
		return Report{}, err
	}
	topics, report, err := r.plan(p, req, image)
	if err != nil {
		return report, err
	}
	report.Warnings = append(report.Warnings, diskSpaceWarnings(topics, image, r.Target.FreeBytes(ctx))...)
	if req.DryRun {
		return report, nil
	}
	var ownerID string // needed only for holds
	if slices.ContainsFunc(topics, func(t *topicRestore) bool { return t.source.isTiered() }) {
		if ownerID, err = r.Target.AcquireBucket(ctx); err != nil {
			return report, err
		}
	}
	err = r.createTopics(ctx, ownerID, p, topics, progress)
	if err == nil && !req.SkipOffsets { // first, because they identify the groups that must wait
		err = r.restoreOffsets(ctx, p, topics, progress)
	}
	if err == nil {
		err = r.restoreLogs(ctx, topics, progress)
	}
	if err == nil {
		progress.startPhase("restoring metadata", 0)
		err = r.finish(ctx, p, topics, req.Topic == "")
	}
	if err != nil {
		return report, fmt.Errorf("%w from point %s: %w; repeat the command to resume, "+
			"or delete the incomplete topics to use another point", ErrIncomplete, p.ID, err)
	}
	return report, nil
}

func (r *Restorer) createTopics(
	ctx context.Context, ownerID string, p *Point, topics []*topicRestore, progress *Tracker,
) error {
	progress.startPhase("creating topics", 0)
	err := forEach(ctx, r.Runtime, maxConcurrency, topics, func(ctx context.Context, t *topicRestore) (err error) {
		if t.id == (metadata.TopicID{}) {
			if t.id, err = r.Target.CreateTopic(ctx, t.NewTopic); err != nil {
				return fmt.Errorf("create topic %q: %w", t.Name, err)
			}
		}
		return r.holdAdopted(ctx, ownerID, t)
	})
	if err != nil {
		return err
	}
	// If the point still exists, its own hold protected the tiered segments until the new holds
	// were written.
	_, err = r.Bucket.Get(ctx, p.key(), 0, 1)
	return err
}

func (r *Restorer) restoreLogs(ctx context.Context, topics []*topicRestore, progress *Tracker) error {
	type job struct {
		*topicRestore
		index int32
	}
	var jobs []job
	for _, t := range topics {
		for i := range int32(t.Partitions) {
			jobs = append(jobs, job{t, i})
		}
	}
	progress.startPhase("restoring records", len(jobs))
	return forEach(ctx, r.Runtime, maxConcurrency, jobs, func(ctx context.Context, j job) error {
		if err := r.restoreLog(ctx, j.topicRestore, j.index, progress); err != nil {
			return fmt.Errorf("partition %s-%d: %w", j.Name, j.index, err)
		}
		progress.add(1, 0)
		return nil
	})
}

func (r *Restorer) restoreLog(ctx context.Context, t *topicRestore, index int32, progress *Tracker) error {
	log := &t.source.Partitions[index]
	send := func(req ImportRequest) (int64, error) {
		req.Topic, req.Partition, req.LogStart = t.id, index, log.Start
		return r.Target.Import(ctx, req)
	}
	end, err := send(ImportRequest{})
	if err == nil && end < log.Tiered.End() {
		end, err = send(ImportRequest{Adopt: log.Tiered})
	}
	if err != nil {
		return err
	}
	err = r.forEachSegment(ctx, log.Segments, max(end, log.copyStart()), func(s remotelog.Ref) error {
		if _, err := send(ImportRequest{Segment: &s, From: max(s.Start, log.copyStart())}); err != nil {
			return err
		}
		progress.add(0, s.Bytes)
		return nil
	})
	if err == nil {
		_, err = send(ImportRequest{Finish: true, From: log.End})
	}
	return err
}

// PrepareImport converts a Segment or Finish request for a log with the given high watermark. It
// returns nil if the log already contains the segment.
func (r Repository) PrepareImport(ctx context.Context, req ImportRequest, end int64) (*partition.ImportRequest, error) {
	from := max(end, req.LogStart)
	out := &partition.ImportRequest{Session: 1, Expected: end, LogStart: req.LogStart, Promote: req.Finish}
	switch {
	case from < req.From: // The import would fill the gap with empty batches.
		return nil, fmt.Errorf("log ends at offset %d, expected at least %d", end, req.From)
	case req.Finish:
		return out, nil
	case req.Segment == nil || req.Segment.End <= end:
		return nil, nil
	}
	batches, err := r.ReadSegment(ctx, *req.Segment, from)
	if err != nil {
		return nil, err
	}
	out.Batches, out.End = batches, req.Segment.End
	return out, nil
}

func (r *Restorer) finish(ctx context.Context, p *Point, topics []*topicRestore, wholeCluster bool) error {
	image, err := r.Target.CurrentImage()
	if err != nil {
		return err
	}
	var commands []metadata.Command
	if wholeCluster {
		commands = p.commands(image)
	}
	finish := new(metadata.FinishRestore)
	for _, t := range topics {
		finish.Topics = append(finish.Topics, t.id)
	}
	for _, c := range append(commands, metadata.Command{FinishRestore: finish}) {
		if err := r.Target.Submit(ctx, c); err != nil {
			return err
		}
	}
	return nil
}
