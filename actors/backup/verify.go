package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
)

const (
	maxProblems       = 100
	verifyConcurrency = 2 // Each worker holds one segment in memory.
)

// VerifyRequest selects the data to verify.
type VerifyRequest struct {
	Selector
	ResumeFrom string // omit topics whose names sort before this name
	DryRun     bool
}

// Verify downloads every object of a restore point and checks its checksums and offset range. It
// reports missing and corrupt objects in Report.Problems, and returns an error if it cannot
// complete the check. The next backup replaces the backup segments of the affected partitions.
func (r Repository) Verify(ctx context.Context, rt actors.Runtime, req VerifyRequest, t *Tracker) (Report, error) {
	t.startPhase("finding the restore point", 0)
	p, err := r.Find(ctx, req.Selector)
	if err != nil {
		return Report{}, err
	}
	report := Report{Point: p.PointInfo}
	v := &verifier{Repository: r, progress: t}
	if req.ResumeFrom != "" {
		if p.Topic(req.ResumeFrom) == nil || req.Topic != "" && req.Topic != req.ResumeFrom {
			return report, fmt.Errorf("cannot resume from %q: it is not a selected topic of point %s",
				req.ResumeFrom, p.ID)
		}
		v.warnf("partial verification: topics that sort before %q are not checked", req.ResumeFrom)
	}
	for _, topic := range p.Topics {
		if req.Topic != "" && topic.Name != req.Topic || topic.Name < req.ResumeFrom {
			continue
		}
		report.Topics = append(report.Topics,
			TopicReport{topic.Name, ActionVerify, len(topic.Partitions), topic.Bytes()})
		if req.DryRun {
			continue
		}
		t.startPhase("verifying "+topic.Name, len(topic.Partitions))
		if err = v.verifyTopic(ctx, rt, p.PointInfo, topic); err != nil {
			err = fmt.Errorf("%w; resume with --point %s --resume-from %s", err, p.ID, topic.Name)
			break
		}
	}
	report.Problems = slices.Sorted(slices.Values(v.problems))
	report.Warnings = slices.Sorted(slices.Values(v.warnings))
	return report, err
}

type verifier struct {
	Repository
	progress *Tracker

	mu       sync.Mutex
	problems []string
	warnings []string
}

func (v *verifier) verifyTopic(ctx context.Context, rt actors.Runtime, p PointInfo, t Topic) error {
	indexes := make([]int, len(t.Partitions))
	for i := range indexes {
		indexes[i] = i
	}
	return forEach(ctx, rt, verifyConcurrency, indexes, func(worker context.Context, i int) error {
		defer v.progress.add(1, 0)
		log := t.Partitions[i]
		lost, err := v.verifyManifest(worker, log.Tiered, log.Start)
		if lost {
			v.warnf("%s-%d: recover the tiered objects; they have no second copy, and new points also need them",
				t.Name, i)
		}
		if err != nil {
			return err
		}
		if lost, err = v.verifyManifest(worker, log.Segments, log.copyStart()); !lost {
			return err
		}
		if err := v.requestRepair(ctx, p, partitionDir(p.ClusterID, t.ID, i)); err != nil {
			v.warnf("%s-%d: failed to request a new upload: %v; run `troupe backup create --full`", t.Name, i, err)
		} else {
			v.warnf("%s-%d: the next backup uploads this partition again; run `troupe backup create`", t.Name, i)
		}
		return err
	})
}

// verifyManifest checks the objects from offset from, and reports whether any is missing or
// corrupt.
func (v *verifier) verifyManifest(ctx context.Context, m remotelog.Manifest, from int64) (lost bool, _ error) {
	err := v.forEachSegment(ctx, m, from, func(s remotelog.Ref) error {
		batches, err := v.ReadSegment(ctx, s, 0)
		if b, _, ok := batch.Next(batches); ok && s.Start > from && b.BaseOffset() < s.Start && b.Count() > 0 {
			err = objstore.WrapError("verify", s.Key,
				fmt.Errorf("%w: the first batch overlaps the preceding segment", remotelog.ErrCorrupt))
		}
		v.progress.add(0, s.Bytes)
		lost = lost || IsDataLoss(err)
		return v.record(err)
	})
	return lost || IsDataLoss(err), v.record(err)
}

func (v *verifier) warnf(format string, args ...any) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.warnings = append(v.warnings, fmt.Sprintf(format, args...))
}

// record adds a missing or corrupt object to the problems. It returns any other error.
func (v *verifier) record(err error) error {
	if !IsDataLoss(err) {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.problems) == maxProblems {
		return fmt.Errorf("verification stopped after %d problems: "+
			"run `troupe backup create --full` to replace all backup objects", maxProblems)
	}
	v.problems = append(v.problems, err.Error())
	return nil
}

// IsDataLoss reports whether err is about a missing or corrupt object, which a retry cannot repair.
func IsDataLoss(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, remotelog.ErrCorrupt)
}
